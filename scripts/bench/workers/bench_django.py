"""Django settings for bench_tasks with results in django-db. Persistent connections are Django's fastest setup."""

import os
from urllib.parse import unquote, urlsplit

url = urlsplit(os.environ["CELERIAC_DJANGO_DATABASE_URL"])

INSTALLED_APPS = ["django_celery_results"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": url.path[1:],
        "USER": url.username,
        "PASSWORD": unquote(url.password),
        "HOST": url.hostname,
        "PORT": url.port,
        "CONN_MAX_AGE": None,
    }
}
