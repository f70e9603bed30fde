"""A project with django-tenants. The test adds `celery.py`, and the app `shop` of the Django guide."""
import os
from urllib.parse import unquote, urlsplit

SECRET_KEY = "for tests"
SHARED_APPS = ["django_tenants", "django.contrib.contenttypes", "django_celery_results", "customers", "shop"]
TENANT_APPS = ["billing", *os.environ.get("SITE_TENANT_APPS", "").split()]
INSTALLED_APPS = [*SHARED_APPS, "billing"]
TENANT_MODEL, TENANT_DOMAIN_MODEL = "customers.Customer", "customers.Domain"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"

url = urlsplit(os.environ["DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django_tenants.postgresql_backend", "NAME": url.path[1:],
        "USER": url.username, "PASSWORD": unquote(url.password), "HOST": url.hostname, "PORT": url.port,
    },
}
DATABASE_ROUTERS = ["django_tenants.routers.TenantSyncRouter"]

CELERY_BROKER_URL = os.environ["SITE_BROKER"]
CELERY_RESULT_BACKEND = "django-db"
CELERY_RESULT_EXTENDED = True
