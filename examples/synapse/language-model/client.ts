/** The requests to the language model: OpenAI's, or the one at OPENAI_BASE_URL. */
import OpenAI from 'openai';
import { zodResponseFormat } from 'openai/helpers/zod';
import type { Profile } from '../database/customers.ts';
import { Rules, type Finding, type Rule } from '../rules.ts';

const MODEL = 'gpt-5-mini';

// The tasks retry instead of the client, because a task frees its slot while it waits for a retry.
const openai = new OpenAI({ maxRetries: 0 });

export async function suggestRules(profile: Profile, signal: AbortSignal): Promise<Rule[]> {
  const { choices } = await openai.chat.completions.parse(
    {
      model: MODEL,
      messages: [
        {
          role: 'system',
          content: 'Suggest rules for this attribute. 9 stands for a digit, a for a letter. Some values are bad.',
        },
        { role: 'user', content: JSON.stringify(profile) },
      ],
      response_format: zodResponseFormat(Rules, 'rules'),
    },
    { signal },
  );
  return choices[0]?.message.parsed?.rules ?? [];
}

export async function summarize(report: Finding[], signal: AbortSignal): Promise<string> {
  const { choices } = await openai.chat.completions.create(
    {
      model: MODEL,
      messages: [
        { role: 'system', content: 'Summarize this data quality report in two sentences.' },
        { role: 'user', content: JSON.stringify(report) },
      ],
    },
    { signal },
  );
  return choices[0]?.message.content ?? '';
}
