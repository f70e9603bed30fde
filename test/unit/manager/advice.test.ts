/**
 * The console shows findings, errors, dead letters' reasons and workers' replies, so almost any message in the source
 * can reach it. A message may name a command only where the manager can leave that out.
 */
import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { ConfigError } from '../../../src/errors.ts';
import { problemOf } from '../../../src/manager/api/problem.ts';
import { withCommand, withoutCommands } from '../../../src/util/values/command-advice.ts';
import { COMMAND } from '../../support/commands.ts';

const src = join(import.meta.dirname, '..', '..', '..', 'src');

/** The files whose messages never reach the console. */
const NOT_SHOWN = [
  /^cli\/(?!doctor\/)/u,
  /^operations\/state\/advice\.ts$/u,
  // Errors that keep a program from starting.
  /^(?:backend\/choice|beat\/runs-file|broker\/routing\/queues|client\/load-settings|manager\/api\/auth|tasks\/loader)\.ts$/u,
  /^(?:app\/open-app|util\/system\/package-version|worker\/pool\/base\/descriptors|worker\/pool\/wire\/link)\.ts$/u,
  // Lines of a worker's log, and the API's manual.
  /^(?:broker\/leases\/lease-thread|log\/celery-log-lines|manager\/api\/page)\.ts$/u,
];
/** Calls that write to the log or to a manual. */
const HIDDEN_CALLS = /(?:\blogger\.\w+|\.describe|^row|^optional)$/u;
/** The advice of `why` and the fix of a finding are fields of their own, for which the console has links. */
const HIDDEN_NAMES = /^(?:fix|help|advice)$/u;

function isHidden(node: ts.Node): boolean {
  const { parent } = node;
  if (ts.isSourceFile(parent)) return false;
  if (ts.isPropertyAssignment(parent) && parent.name.getText() === 'summary' && isOperation(parent.parent.parent))
    return true;
  const isNamed = ts.isPropertyAssignment(parent) || ts.isFunctionDeclaration(parent);
  if (isNamed && HIDDEN_NAMES.test(parent.name?.getText() ?? '')) return true;
  if (ts.isVariableDeclaration(parent) && parent.name.getText() === 'fix') return true;
  if (ts.isCallExpression(parent)) {
    const callee = parent.expression.getText();
    if (HIDDEN_CALLS.test(callee) || (callee === 'withCommand' && parent.arguments[1] === node)) return true;
  }
  return isHidden(parent);
}

const isOperation = (node: ts.Node): boolean => ts.isCallExpression(node) && node.expression.getText() === 'operation';

function shownCommands(file: string): string[] {
  const text = readFileSync(join(src, file), 'utf8');
  const found: string[] = [];
  const visit = (node: ts.Node): void => {
    const isText = ts.isStringLiteralLike(node) || ts.isTemplateLiteralToken(node) || ts.isJsxText(node);
    if (isText && COMMAND.test(node.text) && !isHidden(node)) found.push(`${file}: ${node.text.trim()}`);
    node.forEachChild(visit);
  };
  if (COMMAND.test(text)) visit(ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true));
  return found;
}

const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter((file) => /\.tsx?$/u.test(file));

test('no message that the web console can show mentions a CLI command', () => {
  const shown = files.filter((file) => !NOT_SHOWN.some((pattern) => pattern.test(file)));
  expect(shown.length).toBeGreaterThan(400);
  expect(shown.flatMap(shownCommands)).toEqual([]);
});

test('the web console does not use the advice field of `celeriac why`', () => {
  const views = files.filter((file) => file.startsWith('console/'));
  expect(views.filter((file) => /\.advice\b|[{,] advice\b/u.test(readFileSync(join(src, file), 'utf8')))).toEqual([]);
});

test('CLI command hints are stripped from errors for the web console, even mid-message', () => {
  const message = withCommand('pg is missing. Install it', 'npm install pg');
  expect(message).toMatch(COMMAND);
  expect(problemOf(new ConfigError(message))?.detail).toBe('pg is missing. Install it');
  expect(withoutCommands(`${message}. Until then, nothing is stored`)).toBe(
    'pg is missing. Install it. Until then, nothing is stored',
  );
});
