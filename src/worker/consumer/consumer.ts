/**
 * Creates the entry of the message flow. ARCHITECTURE.md describes each stage and where the message is acknowledged.
 *
 *   DecodeGuard.receive -> Receiver.receive -> strategy -> MemoryBudget.load -> Gates.admit -> Dispatcher.reserve
 *     -> Acceptance.accept -> Gates.mayStart -> Pool.run -> Settlement.settle -> Delivery.ack
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { ANY_PYTHON_TASK } from '../../broker/holding/needs.ts';
import { zoneOf } from '../../config/zone.ts';
import type { Gates } from './gates.ts';
import { Receiver, type ReceiverOptions } from './receiver.ts';
import { createStrategy, type StrategyPorts } from './strategy.ts';
import { failUnknownTask, failUnreadTask } from './unknown-task.ts';
import type { Uses } from '../gates/components.ts';

type Shared = Uses<'config' | 'nodename' | 'channel' | 'types' | 'settlement'>;

interface ConsumerPorts extends Pick<ReceiverOptions, 'logger' | 'background' | 'accept' | 'maxBodyBytes'>, Shared {
  readonly gates: Gates;
  readonly memory: StrategyPorts['memory'];
  readonly otherTasks: () => Pick<StrategyPorts, 'leave'> | undefined;
}

export function createReceiver(ports: ConsumerPorts): Receiver {
  const { config, channel, types, settlement } = ports;
  const leave = async (delivery: Delivery, task: string, onlyToPython = false): Promise<boolean> => {
    // A message that has just arrived through a blocking pop cannot be moved until it is in `unacked`.
    if (delivery.isArriving) await delivery.whenHeld();
    const isLeft = (await ports.otherTasks()?.leave(delivery, task, onlyToPython)) ?? false;
    // A wait list hands a message to any worker that has the task in its header.
    if (isLeft) await channel.waiting?.giveUpPermit(delivery);
    return isLeft;
  };
  const receiver: Receiver = new Receiver({
    ...ports,
    strategyOf: (name) => strategies.get(name),
    rejectUnknown: async (delivery, task, error) => {
      if (!(await leave(delivery, task.task)))
        await failUnknownTask(delivery, task, error, config.resultExtended, settlement.ports);
    },
    failRefused: (delivery, task, error) =>
      failUnreadTask(delivery, task, error, config.resultExtended, settlement.ports),
    leaveToPython: (delivery) => leave(delivery, ANY_PYTHON_TASK, true),
  });
  const strategyPorts: StrategyPorts = {
    gates: ports.gates,
    memory: ports.memory,
    hostname: ports.nodename,
    timezone: zoneOf(config),
    readBody: (envelope) => receiver.readBody(envelope),
    isRegistered: (task) => types.has(task),
    leave,
  };
  const strategies = new Map([...types].map(([name, type]) => [name, createStrategy(type, strategyPorts)]));
  return receiver;
}
