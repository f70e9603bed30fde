/** Extracts the task names from a reply to `registered`, whose items look like `name` or `name [rate_limit=10/m]`. */
export function registeredNames(reply: unknown): string[] {
  if (!Array.isArray(reply)) return [];
  return reply.filter((line) => typeof line === 'string').map((line) => line.replace(/ \[[^\]]*\]$/u, ''));
}
