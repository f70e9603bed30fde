#!/usr/bin/env node
/**
 * Entry point of the `celeriac` command. It installs process-level handlers before importing the rest of the CLI,
 * because that import takes most of the startup time.
 */
import * as nodeModule from 'node:module';
import { endWithReader } from './process/closed-pipes.ts';
import { endOnTerm, isService } from './process/early-stop.ts';
import { dieBeforeWorkers } from './process/oom-score.ts';

const isServing = isService(process.argv);
endWithReader(isServing);
if (isServing) endOnTerm();
else dieBeforeWorkers();
// On Node.js 22 and later, cache compiled modules in the temporary directory to speed up later starts.
(nodeModule as { enableCompileCache?: () => unknown }).enableCompileCache?.();
const { runCommandLine } = await import('./command-line.ts');
await runCommandLine(process.argv.slice(2));
