/** All subcommands except `worker`, in the order in which `--help` lists them. */
import type { Command } from 'commander';
import { adoptCommand } from './adopt.ts';
import { beatCommand } from './beat.ts';
import { callCommand } from './call.ts';
import { deadLetterCommand } from './dead-letter.ts';
import { devCommand } from './dev.ts';
import { doctorCommand } from './doctor.ts';
import { eventsCommand } from './events.ts';
import { graphCommand } from './graph.ts';
import { initCommand } from './init.ts';
import { jobsCommand } from './jobs.ts';
import { listCommand } from './list.ts';
import { managerCommand } from './manager.ts';
import { migrateCommand } from './migrate.ts';
import { purgeCommand } from './purge.ts';
import { queuesCommand } from './queues.ts';
import { recoverCommand } from './recover.ts';
import { pythonStubCommand } from './python-stub.ts';
import { reportCommand } from './report.ts';
import { controlCommand, inspectCommand } from './remote.ts';
import { resultCommand } from './result.ts';
import { statusCommand } from './status.ts';
import { tasksCommand } from './tasks.ts';
import { whyCommand } from './why.ts';

export function otherCommands(): Command[] {
  return [
    beatCommand(),
    managerCommand(),
    initCommand(),
    devCommand(),
    adoptCommand(),
    jobsCommand(),
    callCommand(),
    resultCommand(),
    tasksCommand(),
    whyCommand(),
    queuesCommand(),
    graphCommand(),
    statusCommand(),
    inspectCommand(),
    controlCommand(),
    eventsCommand(),
    purgeCommand(),
    recoverCommand(),
    deadLetterCommand(),
    migrateCommand(),
    listCommand(),
    reportCommand(),
    doctorCommand(),
    pythonStubCommand(),
  ];
}
