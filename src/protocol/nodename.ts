/**
 * Node names of workers and clients, such as `celery@host`, and the `%` placeholders in -n, --logfile and --pidfile.
 * Counterpart: celery/utils/nodenames.py, 5.6.3. The host name and pid are parameters, because the protocol layer does
 * no I/O.
 */
import { ConfigError } from '../errors.ts';

const NODENAME_SEPARATOR = '@';
const DEFAULT_NODENAME = 'celery';

/** Joins a name and a host. For example, `nodename('w1', 'h.example.com')` returns `w1@h.example.com`. */
export function nodename(name: string, host: string): string {
  return `${name}${NODENAME_SEPARATOR}${host}`;
}

/** Returns `gen<pid>@<host>`, the node name of a process that is not a worker. It is used in the `origin` header. */
export function anonNodename(pid: number, host: string, prefix = 'gen'): string {
  return nodename(`${prefix}${String(pid)}`, host);
}

/** Splits a node name at the first `@`. If there is no `@`, the whole string is the host and the name is null. */
export function nodesplit(node: string): { name: string | null; host: string } {
  const at = node.indexOf(NODENAME_SEPARATOR);
  return at < 0 ? { name: null, host: node } : { name: node.slice(0, at), host: node.slice(at + 1) };
}

/**
 * Fills in the missing parts of a node name. `''` and `@` become `celery@<host>`, `w1@` becomes `w1@<host>`, and `h`
 * becomes `celery@h`.
 */
export function defaultNodename(node: string | null | undefined, host: string, name = DEFAULT_NODENAME): string {
  const given = nodesplit(node ?? '');
  return nodename(given.name || name, given.host || host);
}

export interface HostFormat {
  /** Full host name, substituted for `%h`. The part after the first dot is substituted for `%d`. */
  host: string;
  /** Substituted for `%n`. Defaults to the part of the host name before the first dot. */
  name?: string;
  /** Full node name, substituted for `%p`. If it is absent, `%p` is an error. */
  node?: string;
  /**
   * Index of the pool process, substituted for `%i`, and with a leading dash for `%I`. It is 0 or absent in the main
   * process.
   */
  processIndex?: number;
}

/**
 * Expands the placeholders `%h %n %d %i %I %p`. `%%` is left unchanged, as in Celery.
 * @throws ConfigError for any other placeholder, which Celery also rejects.
 */
export function hostFormat(template: string, format: HostFormat): string {
  const dot = format.host.indexOf('.');
  const index = format.processIndex ? String(format.processIndex) : '';
  const keys: Readonly<Record<string, string | undefined>> = {
    __proto__: null as never,
    h: format.host,
    n: format.name || (dot < 0 ? format.host : format.host.slice(0, dot)),
    d: dot < 0 ? '' : format.host.slice(dot + 1),
    i: index || '0',
    I: index && `-${index}`,
    p: format.node,
  };
  return template.replace(/%(\w)/g, (match, key: string) => {
    const value = keys[key];
    if (value === undefined)
      throw new ConfigError(`unknown abbreviation ${match} in "${template}" (known: %h %n %d %i %I %p)`);
    return value;
  });
}

/** Expands the placeholders for a worker. For example, `nodeFormat('%n%I.log', 'w1@host', 2)` returns `w1-2.log`. */
export function nodeFormat(template: string, node: string, processIndex = 0): string {
  const { name, host } = nodesplit(node);
  return hostFormat(template, { host, name: name || DEFAULT_NODENAME, node, processIndex });
}

/**
 * Returns the node name of a worker or beat for its -n option. Fills in the defaults first and then expands the
 * placeholders.
 */
export function workerNodename(option: string | null | undefined, host: string, defaultName?: string): string {
  return hostFormat(defaultNodename(option, host, defaultName), { host });
}
