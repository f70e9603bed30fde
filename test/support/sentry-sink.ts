/** A fake Sentry server on loopback that records the errors, spans and check-ins that the SDKs send. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import { autoClose } from './cleanup.ts';

export interface SentryError {
  readonly exception: { readonly values: readonly { readonly type: string; readonly value: string }[] };
  readonly contexts: { readonly trace: { readonly trace_id: string } };
  readonly fingerprint?: readonly string[];
  readonly user?: { readonly id?: string };
  readonly tags?: Readonly<Record<string, string>>;
  readonly extra?: Readonly<Record<string, unknown>>;
}

export interface SentrySpan {
  readonly name: string;
  readonly trace_id: string;
  readonly span_id: string;
  readonly parent_span_id?: string;
  readonly is_segment: boolean;
  readonly status: string;
  readonly attributes: Readonly<Record<string, { readonly value: unknown } | undefined>>;
}

export interface SentryCheckIn {
  readonly check_in_id: string;
  readonly monitor_slug: string;
  readonly status: string;
  readonly monitor_config?: unknown;
}

export interface SentrySink {
  readonly dsn: string;
  readonly errors: SentryError[];
  readonly spans: SentrySpan[];
  readonly checkIns: SentryCheckIn[];
  /** Stops responding to requests. */
  stall(): void;
  stop(): void;
}

const UNPACK: Readonly<Record<string, (bytes: Buffer) => Buffer>> = { gzip: gunzipSync, br: brotliDecompressSync };

export async function startSentrySink(): Promise<SentrySink> {
  const kept: Pick<SentrySink, 'errors' | 'spans' | 'checkIns'> = { errors: [], spans: [], checkIns: [] };
  /** Records the items of an envelope: one header line, then a header line and a payload line for each item. */
  const keep = (envelope: string): void => {
    const [, ...lines] = envelope.trim().split('\n');
    for (let at = 0; at < lines.length; at += 2) {
      const { type } = JSON.parse(lines[at] ?? '') as { type: string };
      const item = JSON.parse(lines[at + 1] ?? '') as never;
      if (type === 'event') kept.errors.push(item);
      if (type === 'check_in') kept.checkIns.push(item);
      if (type === 'span') kept.spans.push(...(item as { items: SentrySpan[] }).items);
    }
  };
  let isStalled = false;
  const server = createServer((request, response) => {
    if (isStalled) return;
    buffer(request).then(
      (bytes) => {
        keep((UNPACK[request.headers['content-encoding'] ?? '']?.(bytes) ?? bytes).toString());
        response.end('{}');
      },
      // The sender was killed in the middle of its request.
      () => undefined,
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return autoClose({
    ...kept,
    dsn: `http://key@127.0.0.1:${(server.address() as AddressInfo).port}/1`,
    stall: () => void (isStalled = true),
    stop: () => server.close().closeAllConnections(),
  });
}
