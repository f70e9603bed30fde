/**
 * Values that JSON writes as a string, number or list, but that a pickle keeps as objects. Celery 5.6 with `db+` and
 * Django's cache pickle results even if all settings say JSON, so tasks return such values without knowing it. The
 * application's classes cannot be listed, and are recognized by the form of their pickle. Nothing is looked up.
 */
import { isClassName, Name, type Call, type Node } from './nodes.ts';
import { Op } from './opcodes.ts';

const SAFE_STRINGS: ReadonlySet<string> = new Set([
  'django.utils.safestring.SafeString',
  'django.utils.safestring.SafeText',
]);

/** Packages whose classes have the form of an enum without being one, such as `PosixPath('a')` and `IPv4Address(1)`. */
const LIBRARIES: ReadonlySet<string> = new Set(
  `abc aifc annotationlib antigravity argparse array ast asynchat asyncio asyncore atexit audioop base64 bdb binascii
bisect builtins bz2 cProfile calendar cgi cgitb chunk cmath cmd code codecs codeop collections colorsys compileall
compression concurrent configparser contextlib contextvars copy copyreg crypt csv ctypes curses dataclasses datetime
dbm decimal difflib dis distutils doctest email encodings ensurepip enum errno faulthandler fcntl filecmp fileinput
fnmatch fractions ftplib functools gc genericpath getopt getpass gettext glob graphlib grp gzip hashlib heapq hmac
html http idlelib imaplib imghdr imp importlib inspect io ipaddress itertools json keyword lib2to3 linecache locale
logging lzma mailbox mailcap marshal math mimetypes mmap modulefinder msilib msvcrt multiprocessing netrc nis
nntplib nt ntpath nturl2path numbers opcode operator optparse os ossaudiodev pathlib pdb pickle pickletools pipes
pkgutil platform plistlib poplib posix posixpath pprint profile pstats pty pwd py_compile pyclbr pydoc pydoc_data
pyexpat queue quopri random re readline reprlib resource rlcompleter runpy sched secrets select selectors shelve
shlex shutil signal site smtpd smtplib sndhdr socket socketserver spwd sqlite3 sre_compile sre_constants sre_parse
ssl stat statistics string stringprep struct subprocess sunau symtable sys sysconfig syslog tabnanny tarfile
telnetlib tempfile termios textwrap this threading time timeit tkinter token tokenize tomllib trace traceback
tracemalloc tty turtle turtledemo types typing unicodedata unittest urllib uu uuid venv warnings wave weakref
webbrowser winreg winsound wsgiref xdrlib xml xmlrpc zipapp zipfile zipimport zlib zoneinfo
billiard bson celery dateutil django kombu numpy pandas pendulum pytz sqlalchemy`.split(/\s/u),
);
const LIBRARY_ENUMS: ReadonlySet<string> = new Set(['http.HTTPStatus', 'http.HTTPMethod']);

/** Returns the node that stands for an object's plain value, or undefined if the object has none of these forms. */
export function plainFormOf({ opcode, callee, args, state, items, entries }: Call): Node | undefined {
  if (!(callee instanceof Name) || state !== null || items !== null || entries !== null) return undefined;
  const [value] = args;
  if (opcode === Op.NEWOBJ) {
    // A named tuple with one field cannot be told from a subclass of `str`, `int` or `tuple`.
    if (args.length > 1) return callee.module === 'builtins' ? undefined : args;
    return SAFE_STRINGS.has(callee.path) && typeof value === 'string' ? value : undefined;
  }
  const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint';
  return opcode === Op.REDUCE && args.length === 1 && isScalar && mayBeEnum(callee) ? value : undefined;
}

/** Rules out functions and exceptions by their names, and the classes of Python and of common libraries. */
function mayBeEnum({ module, name, path }: Name): boolean {
  if (LIBRARY_ENUMS.has(path)) return true;
  const [topLevel = ''] = module.split('.', 1);
  const isLibrary = LIBRARIES.has(topLevel) || /^_[^_]/u.test(topLevel);
  return !isLibrary && isClassName(name) && !/(?:Error|Exception)$/u.test(name);
}
