/** A stand-in for the language model. It serves OpenAI's API with simple heuristics, and simulates an outage. */
import express from 'express';
import type { AddressInfo } from 'node:net';
import type { Profile } from '../database/customers.ts';
import type { Finding, Rule } from '../rules.ts';

const PATTERNS = [/^\d{4}-\d\d-\d\d$/u, /^[^@\s]+@[^@\s]+\.[a-z]+$/u, /^\d+\.\d\d$/u, /^\+\d+$/u];

function rulesFor({ attribute, shapes, frequentValues }: Profile): Rule[] {
  const rules: Rule[] = [{ kind: 'filled' }];
  const pattern = PATTERNS.find((one) => one.test(shapes[0] ?? ''));
  if (attribute.endsWith('_id')) rules.push({ kind: 'unique' });
  if (frequentValues.length > 1) rules.push({ kind: 'one_of', values: frequentValues });
  else if (pattern !== undefined) rules.push({ kind: 'matches', pattern: pattern.source });
  return rules;
}

function summaryOf(report: Finding[]): string {
  const broken = report.filter((finding) => finding.broken > 0);
  return `${broken.length} of ${report.length} rules are broken. Look at ${broken[0]?.attribute ?? 'nothing'} first.`;
}

interface Question {
  messages: [system: object, user: { content: string }];
  response_format?: object;
}

let requests = 0;
const api = express().use(express.json());

api.post('/chat/completions', (request, response) => {
  requests += 1;
  if (requests === 6 || requests === 7) {
    response.status(503).json({ error: { message: 'The model is overloaded' } });
    return;
  }
  const { messages, response_format: format } = request.body as Question;
  const asked = JSON.parse(messages[1].content) as never;
  const content = format ? JSON.stringify({ rules: rulesFor(asked) }) : summaryOf(asked);
  response.json({ choices: [{ finish_reason: 'stop', message: { role: 'assistant', content } }] });
});

const server = api.listen(0, '127.0.0.1', () => {
  console.log(`The model is ready at http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});
