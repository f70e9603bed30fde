"""A Django project with the standard Celery setup. test/interop/backend/site.ts sets its environment variables."""
from .celery import app as celery_app

__all__ = ('celery_app',)
