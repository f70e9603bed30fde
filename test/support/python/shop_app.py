"""The Python half of the shop in test/fixtures/apps/console.mjs, for the console's incidents."""
import os
import time

from interop_app import app


class CardDeclined(Exception):
    pass


@app.task(name='orders.charge')
def charge(order, card='expired'):
    if card == 'expired':
        raise CardDeclined(f'order {order}: the card has expired')
    return order


@app.task(name='orders.ship')
def ship(order, gate):
    """Fails until the file `gate` exists, as if a deploy then fixed it."""
    if not os.path.exists(gate):
        raise LookupError(f'order {order} has no address')
    return order


@app.task(name='invoices.print')
def print_invoice(seconds):
    time.sleep(seconds)


@app.task(name='mails.send')
def send(to):
    return f'sent to {to}'


@app.task(name='reports.part')
def part(region):
    return region


@app.task(name='reports.join')
def join(parts):
    return len(parts)


@app.task(name='videos.encode')
def encode(video):
    time.sleep(3600 if os.environ.get('SHOP_HANGS') else 0)
    return video


@app.task(name='photos.resize')
def resize():
    time.sleep(1)


@app.task(name='photos.index')
def index():
    time.sleep(1)
