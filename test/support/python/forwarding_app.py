"""The Python steps of workflows that pass through test/fixtures/apps/forwarding.mjs. Only Python knows `Money`."""
import time

from celery import chord, group, signature
from kombu.utils.json import register_type

from interop_app import app


class Money:
    def __init__(self, amount):
        self.amount = amount

    def __repr__(self):
        return f'Money({self.amount})'


register_type(Money, 'money', lambda money: money.amount, Money)

VALUE = [2.0, {'2024': 10.0, 'total': Money(3.0), '7': None}, 2**70, 'café']


@app.task(name='py.see')
def see(value, label):
    app.backend.client.hset('seen', label, repr(value))


@app.task(name='py.see_first')
def see_first(results, label):
    while results[0] != VALUE[0]:
        results = results[0]
    see(results, label)


@app.task(name='py.value')
def value():
    return VALUE


def node(name, *args, **options):
    return signature(f'node.{name}', args, queue='node', immutable=True, **options)


def run_all():
    """Runs each workflow, and returns what its Python step received."""
    labels = []

    def later(label):
        labels.append(label)
        return see.si(VALUE, label=label).set(countdown=0.0)

    def body(label):
        labels.append(label)
        return see_first.s(label)

    (node('step') | later('chain')).delay()
    (node('step') | node('step') | later('longer chain')).delay()
    (node('step') | group(later('group'), later('group too'))).delay()
    (node('step', compression='gzip') | later('compressed')).delay()
    node('step').apply_async(link=later('link'))
    (node('step') | node('step', link=[later('link of a step')])).delay()
    node('fail').apply_async(link_error=later('errback'))
    (node('retry') | later('retry')).delay()
    (node('replace') | later('replace')).delay()
    (node('replace_by_group') | later('replace by a group')).delay()
    chord([node('step')], later('chord body')).delay()
    chord([node('add_to_chord')], later('added to a chord')).delay()
    chord([node('fail')], node('step').on_error(later('errback of a chord'))).delay()
    chord([value.s(), node('last')], body('chord result')).delay()
    chord([value.si() | group(value.si(), value.si()), node('last')], body('nested header')).delay()
    (signature('celery.accumulate', [VALUE], {'index': 0}, queue='node') | body('accumulate')).delay()

    end = time.monotonic() + 90
    while app.backend.client.hlen('seen') < len(labels) and time.monotonic() < end:
        time.sleep(0.05)
    seen = app.backend.client.hgetall('seen')
    return {label: seen.get(label.encode(), b'nothing').decode() for label in labels}
