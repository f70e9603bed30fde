/** The thread and the child as text. The build embeds their code here (scripts/build/bundle.mjs), because a client may be bundled into one file. */
const importing = (file: string): string => `import(${JSON.stringify(new URL(file, import.meta.url))})`;

export const RELAY = importing('sqlite-relay.ts');
export const CHILD = importing('sqlite-child.ts');
