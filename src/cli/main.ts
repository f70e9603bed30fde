#!/usr/bin/env node
/** The `celeriac` command as a process: what has to stand before all else is loaded, which is most of a start. */
import * as nodeModule from 'node:module';
import { endWithReader } from './process/closed-pipes.ts';
import { endOnTerm, isService } from './process/early-stop.ts';
import { dieBeforeWorkers } from './process/oom-score.ts';

const isServing = isService(process.argv);
endWithReader(isServing);
if (isServing) endOnTerm();
else dieBeforeWorkers();
// From Node.js 22 on: what was compiled once is read from the folder for temporary files.
(nodeModule as { enableCompileCache?: () => unknown }).enableCompileCache?.();
const { runCommandLine } = await import('./command-line.ts');
await runCommandLine(process.argv.slice(2));
