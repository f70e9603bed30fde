"""The steps that the test runs in Python. Both tenants have an invoice 7, and make the same calls."""
from celery import chord, signature
from django.core.management import call_command
from django_tenants.utils import schema_context

from billing.models import Invoice
from billing.tasks import note, note_invoice, remind
from customers.models import Customer
from shop.tasks import resize

TENANTS = ["acme", "globex"]


def create_tenants():
    call_command("makemigrations", "customers", "billing", verbosity=0)
    call_command("migrate_schemas", shared=True, verbosity=0)
    for name in TENANTS:
        Customer(schema_name=name).save(verbosity=0)
        with schema_context(name):
            Invoice.objects.create(id=7, title=f"invoice of {name}")


def moved(name):
    return signature(f"billing.{name}", (7,), queue="node", immutable=True)


def send_calls():
    for name in TENANTS:
        with schema_context(name):
            print(resize.delay(f"{name}.png").get(timeout=60, interval=0.05))
            (note_invoice.s(7, "start") | moved("title") | note.s("chain")).delay()
            moved("call").delay()
            moved("title").apply_async(link=note.s("link"))
            moved("fragile").apply_async(task_id=f"node-{name}", link=note.s("rerun"), link_error=note_invoice.si(7, "errback"))
            chord([moved("title"), moved("title")], note.s("chord")).delay()
            moved("replace").delay()
            (moved("retry") | note.s("retry")).delay()
            remind.apply_async((7,), task_id=f"python-{name}").get(timeout=60, propagate=False)
            for _ in range(2):
                moved("cached").apply_async(link=note.s("cache")).get(timeout=60, interval=0.05)
                moved("unique").apply_async(link=note.s("unique"))
