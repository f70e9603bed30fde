/**
 * Recognizes the errors of fetch and of database libraries for which Python has a standard name. They are told by their
 * shape, because the libraries belong to the app. The `cause` of any other error is never read: an app that wraps an
 * error has decided what it means.
 */
import { identifyError } from '../../protocol/values/error-identity.ts';
import { objectOrEmpty } from '../../util/values/objects.ts';

type Fields = Readonly<Record<string, unknown>>;

/** The codes with which fetch rejects a request that can never be sent. A redirect loop has no code at all. */
const BAD_REQUESTS = /^(?:ERR_INVALID_|UND_ERR_(?:INVALID_|NOT_SUPPORTED|REQ_))/u;

/** The SQLSTATE classes of psycopg's OperationalError, such as 08 (connection), 40 (deadlock) and 57 (shutdown). */
const POSTGRESQL_STATES = /^(?:08|2[78]|40|5[34578]|F0|HV)\w{3}$/u;

/** Too many connections, a refused login, a shutdown, a lock timeout, a deadlock, a failover, or a killed query or connection. */
const MYSQL_NUMBERS: ReadonlySet<unknown> = new Set([1040, 1045, 1053, 1205, 1213, 1290, 1317, 1927, 1969, 3024, 4031]);

/** The codes of a lost connection in Node.js, postgres.js and mysql2. */
const LOST_CODES = /^(?:ECONN[A-Z]+|EPIPE|ETIMEDOUT|CONNECTION_CLOSED|CONNECT_TIMEOUT|PROTOCOL_CONNECTION_LOST)$/u;

/** The codes of their own timeouts in postgres.js, mysql2 and Prisma 8. */
const TIMEOUT_CODES =
  /^(?:(?:DRIVER\.)?QUERY_TIMEOUT|CANCEL_UNANSWERED|PROTOCOL_SEQUENCE_TIMEOUT|RUNTIME\.TRANSACTION_TIMEOUT)$/u;

/** pg and mysql2 give these errors no code. */
const LOST_MESSAGES: ReadonlySet<unknown> = new Set([
  'Connection terminated unexpectedly',
  'Connection terminated due to connection timeout',
  'Client has encountered a connection error and is not queryable',
  'Query read timeout',
  'timeout expired',
  'timeout exceeded when trying to connect',
  "Can't add new command when connection is in closed state",
]);

/** Prisma's codes, and the kinds of its driver adapters, for a server that is unreachable or has closed the connection. */
const PRISMA_LOST = /^(?:P1001|P1017|DatabaseNotReachable|ConnectionClosed)$/u;
/** The same for a refused login, a timeout, too many connections and a deadlock. */
const PRISMA_OPERATIONAL = /^(?:P100[028]|P2024|P203[47]|SocketTimeout|TransactionWriteConflict)$/u;
/** The timeouts of a transaction share the code P2028 with its misuse. */
const PRISMA_TRANSACTION_TIMEOUT = /Unable to start a transaction in the given time|on an expired transaction/u;

/** Returns the error inside the wrappers of fetch, Drizzle, Prisma and Sequelize, and Python's names for the failure. */
export function readLibraryError(thrown: object): { readonly inner: object; readonly names: readonly string[] } {
  const error = thrown as Fields;
  const { name, message } = error;
  if (name === 'TypeError' && (message === 'fetch failed' || message === 'terminated')) {
    const inner = objectOrEmpty(error['cause']);
    const isOfNetwork = typeof inner['code'] === 'string' && !BAD_REQUESTS.test(inner['code']);
    return { inner, names: isOfNetwork ? ['ConnectionError'] : [] };
  }
  // Prisma 7 throws its adapter's error bare if a commit fails.
  if (name === 'DriverAdapterError')
    return { inner: error, names: prismaNames({ meta: { driverAdapterError: error } }) };
  if (String(name).startsWith('PrismaClient')) return { inner: error, names: prismaNames(error) };
  // Prisma 8 wraps the error once more if a commit or rollback fails.
  const outer = /^RUNTIME\.TRANSACTION_\w+_FAILED$/u.test(String(error['code']))
    ? objectOrEmpty(error['cause'])
    : error;
  const inner = objectOrEmpty(unwrapped(outer));
  if (outer['name'] === 'SqlConnectionError') return { inner, names: ['OperationalError', 'ConnectionError'] };
  const isMatch = name === 'SequelizeConnectionAcquireTimeoutError' || isOperational(inner);
  return { inner, names: isMatch ? ['OperationalError'] : [] };
}

function unwrapped(error: Fields): unknown {
  if (String(error['name']).startsWith('Sequelize')) return error['original'];
  if (error['kind'] === 'sql_query' || error['kind'] === 'sql_connection') return error['cause'];
  // Drizzle's error sets no name, and a bundler may rename its class.
  return 'params' in error && String(error['message']).startsWith('Failed query: ') ? error['cause'] : error;
}

function isOperational(error: Fields): boolean {
  const { code, errno, message, severity, sqlState, syscall } = error;
  if (TIMEOUT_CODES.test(String(code))) return true;
  // After a FATAL error, PostgreSQL closes the connection.
  if (typeof severity === 'string' && typeof code === 'string')
    return severity === 'FATAL' || POSTGRESQL_STATES.test(code);
  if (typeof sqlState === 'string') return MYSQL_NUMBERS.has(errno);
  // A driver passes on the error of its socket as it is. HTTP clients, such as axios and got, have classes of their own.
  if (!['Error', 'AggregateError'].includes(identifyError(error).excType)) return false;
  return (
    syscall === 'connect' || syscall === 'getaddrinfo' || LOST_CODES.test(String(code)) || LOST_MESSAGES.has(message)
  );
}

function prismaNames({ name, message, code, errorCode, meta }: Fields): string[] {
  // A raw query has one code for every failure, and the database's own is among the details.
  const { kind, originalCode = objectOrEmpty(meta)['code'] } = objectOrEmpty(
    objectOrEmpty(objectOrEmpty(meta)['driverAdapterError'])['cause'],
  );
  const codes = [code, errorCode, kind].map(String);
  if (codes.some((each) => PRISMA_LOST.test(each) || LOST_CODES.test(each)))
    return ['OperationalError', 'ConnectionError'];
  const isMatch =
    name === 'PrismaClientInitializationError' ||
    codes.some((each) => PRISMA_OPERATIONAL.test(each)) ||
    (code === 'P2028' && PRISMA_TRANSACTION_TIMEOUT.test(String(message))) ||
    POSTGRESQL_STATES.test(String(originalCode)) ||
    MYSQL_NUMBERS.has(Number(originalCode));
  return isMatch ? ['OperationalError'] : [];
}
