/** The address of a stand-in server: a free loopback port, unless MATCHBOT_LISTEN sets a `host:port`. */
const [host = '', port] = (process.env['MATCHBOT_LISTEN'] ?? '127.0.0.1:0').split(':');

export const HOST = host;
export const PORT = Number(port);
