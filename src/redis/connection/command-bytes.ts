/** Returns the approximate size of a command's arguments, or 0 if there is no command. */
export function commandBytes(command: { readonly args: readonly unknown[] } | undefined): number {
  return (command?.args ?? []).reduce<number>(
    (sum, arg) => sum + (Buffer.isBuffer(arg) ? arg.length : String(arg).length),
    0,
  );
}
