/**
 * Restricts open access (no authentication) to local clients, and blocks remote websites that are open in a local
 * browser.
 */
import type { IncomingHttpHeaders } from 'node:http';

const LOOPBACK_NAMES: ReadonlySet<string> = new Set(['localhost', '[::1]']);

export function isLoopback(host: string): boolean {
  return LOOPBACK_NAMES.has(host) || host === '::1' || /^127\.\d+\.\d+\.\d+$/u.test(host);
}

/**
 * True if the `Host` header and the `Origin` header, if present, both name a loopback address. The `Host` check
 * prevents DNS rebinding. The `Origin` check blocks other websites, because browsers send no CORS preflight before they
 * open a WebSocket or send a simple POST.
 */
export function isLocalRequest({ host, origin }: IncomingHttpHeaders): boolean {
  return [host === undefined ? '' : `http://${host}`, origin].every((url) => url === undefined || isLoopbackUrl(url));
}

function isLoopbackUrl(url: string): boolean {
  return isLoopback(URL.parse(url)?.hostname ?? '');
}
