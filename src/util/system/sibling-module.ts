/**
 * Returns the URL of the compiled entry module for a thread or child process. Threads and children always run
 * JavaScript, so if the caller was loaded from TypeScript source (in tests), the file in dist/ is used.
 */
export function siblingModule(name: string, callerUrl: string): URL {
  const url = new URL(`${name}.js`, callerUrl);
  if (callerUrl.endsWith('.ts')) url.pathname = url.pathname.replace(/\/src\/(?!.*\/src\/)/, '/dist/');
  return url;
}
