/** Returns the lines of a log that warn of how a program uses celeriac. A correct program causes none. */
export function usageWarnings(log: string): string[] {
  const warning = /Task .*Further occurrences are not logged|a retry has changed the arguments|CeleriacWarning/u;
  return log.split('\n').filter((line) => warning.test(line));
}
