import { describe, expect, test } from '@jest/globals';
import { judge, readBreaks } from '../compat/lib/breaks.mjs';

test('each line of breaks.txt leads to an upgrade step in the changelog', () => {
  expect(judge([], [])).toEqual([]);
});

describe('the list of breaks', () => {
  const CHANGELOG = `## 3.0.0 (unreleased)

### Names

- **\`a\` is removed, with
  its options.** Write \`b\`.
- **\`c\` is removed.** Write \`d\`.
- **\`e\` has no step.**
- \`f\` is plain. Write \`g\`.

## 2.0.0

- **\`h\` is old.** Write \`i\`.
`;
  const faultsOf = (text: string, ...differences: string[]) =>
    judge(differences, ['surface '], readBreaks(text, CHANGELOG)).join('\n');

  test('passes a listed difference, and leaves those of other checks alone', () => {
    const text = '# A comment\nsurface gone a ## with its options\nprogram jobs.mjs c: 1 ## `c` is\n';
    expect(faultsOf(text, 'surface gone a')).toBe('');
  });

  test('prints the line to add for a difference that is not listed', () => {
    expect(faultsOf('', 'surface gone a')).toMatch(/add them .*\nsurface gone a ## <words/);
  });

  test('refuses a line without a difference', () => {
    expect(faultsOf('surface gone a ## `a` is')).toMatch(/no such difference:\nsurface gone a\n/);
  });

  test.each([
    ['no bullet', '`z` is removed', 0],
    ['two bullets', 'is removed', 2],
    ['a bullet without a step', '`e` has', 0],
    ['a bullet without a bold sentence', '`f` is', 0],
    ['a bullet of another version', '`h` is', 0],
  ])('refuses words that name %s', (_name, words, count) => {
    expect(faultsOf(`surface gone a ## ${words}`, 'surface gone a')).toContain(`but there are ${count}`);
  });

  test('refuses a line without words, and one that no check reads', () => {
    expect(faultsOf('surface gone a', 'surface gone a')).toContain('has no words');
    expect(faultsOf('gone a ## `a` is')).toContain('begins with neither');
  });
});
