/** Replays the messages that record.mjs recorded from Celery, in a cycle. Only task ids and delivery tags are replaced. */
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { recording } from '../places.mjs';
import { deliveryTag, taskId } from '../workloads/envelope.mjs';

const samples = JSON.parse(gunzipSync(readFileSync(recording)).toString()).map(({ message, result }) => {
  const { body, headers, properties } = JSON.parse(message);
  const [args, kwargs] = JSON.parse(Buffer.from(body, 'base64').toString());
  const trace = { 'sentry-trace': headers['sentry-trace'], baggage: headers.baggage };
  const job = { name: headers.task, data: { args, kwargs, trace } };
  return { message, id: headers.id, tag: properties.delivery_tag, job, result };
});

const sampleAt = (index) => samples[index % samples.length];
const meanBytes = samples.reduce((sum, { message }) => sum + Buffer.byteLength(message), 0) / samples.length;

/** @type {import('./add.mjs').Traffic} */
export const realistic = {
  id: 'realistic',
  label: `realistic traffic (${(meanBytes / 1000).toFixed(1)} kB per message on average)`,
  envelope(batch, index) {
    const { message, id, tag } = sampleAt(index);
    return message.replaceAll(id, taskId(batch, index)).replace(tag, deliveryTag(batch, index));
  },
  calls: samples.map(({ job: { name, data } }) => ({ name, args: data.args, kwargs: data.kwargs })),
  job: (index) => sampleAt(index).job,
  expectedResult: (index) => sampleAt(index).result,
};
