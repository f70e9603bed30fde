/**
 * The baseline for pool prefork: two processes run baseline-lua.mjs with one task at a time. No parent dispatches the
 * tasks, and no ack is awaited before a task starts. Arguments: host, port.
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const loop = fileURLToPath(new URL('baseline-lua.mjs', import.meta.url));
const [host, port] = process.argv.slice(2);
for (let started = 0; started < 2; started += 1) {
  const child = spawn(process.execPath, [loop, host, port, '1'], { stdio: 'inherit' });
  // Exit with the child, since a single survivor would look like a slow pair.
  child.once('exit', (code) => process.exit(code ?? 1));
}
