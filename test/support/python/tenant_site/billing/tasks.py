import os

from celery import shared_task
from celery.backends.redis import RedisBackend

from mysite.celery import app
from .models import Invoice, Note


@shared_task
def note(value, path):
    Note.objects.create(path=path, value=value)


@shared_task
def note_invoice(invoice_id, path):
    note(Invoice.objects.get(id=invoice_id).title, path)


# django-db stores only the text of arguments, from which no task can run again.
@shared_task(backend=RedisBackend(app=app, url=app.conf.broker_url))
def remind(invoice_id):
    if not os.path.exists("repaired"):
        raise OSError("the mail server is down")
    note_invoice(invoice_id, "Python rerun")
