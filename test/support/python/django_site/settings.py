import json
import os
from urllib.parse import unquote, urlsplit


def database(url):
    if url.scheme == 'sqlite':
        # Without it, two transactions that read and then write fail with "database is locked".
        options = {'transaction_mode': 'IMMEDIATE', 'timeout': 60}
        return {'ENGINE': 'django.db.backends.sqlite3', 'NAME': url.path[1:], 'OPTIONS': options}
    if url.scheme == 'mysql':
        import pymysql
        pymysql.install_as_MySQLdb()
    return {
        'ENGINE': f'django.db.backends.{url.scheme}',
        'NAME': url.path[1:],
        'USER': url.username,
        'PASSWORD': unquote(url.password),
        'HOST': url.hostname,
        'PORT': url.port,
    }


DATABASES = {'default': database(urlsplit(os.environ.get('SITE_DATABASE', 'sqlite:///:memory:')))}
if 'SITE_CACHE' in os.environ:
    CACHES = {
        'default': {
            'BACKEND': 'django.core.cache.backends.redis.RedisCache',
            'LOCATION': os.environ['SITE_CACHE'],
            'KEY_PREFIX': 'site',
            'VERSION': 3,
        },
    }

SECRET_KEY = 'for tests'
ALLOWED_HOSTS = ['testserver']
ROOT_URLCONF = 'django_site.urls'
STATIC_URL = 'static/'
# On MySQL, the admin needs the server's time zone tables for any zone but UTC.
TIME_ZONE = 'UTC' if 'mysql' in DATABASES['default']['ENGINE'] else 'Asia/Tokyo'
INSTALLED_APPS = [
    *(f'django.contrib.{name}' for name in ('admin', 'auth', 'contenttypes', 'sessions', 'messages')),
    'django_celery_results',
    'django_site',
]
MIDDLEWARE = [
    'django.contrib.sessions.middleware.SessionMiddleware',
    'django.contrib.auth.middleware.AuthenticationMiddleware',
    'django.contrib.messages.middleware.MessageMiddleware',
]
TEMPLATES = [{
    'BACKEND': 'django.template.backends.django.DjangoTemplates',
    'APP_DIRS': True,
    'OPTIONS': {'context_processors': [
        'django.template.context_processors.request',
        'django.contrib.auth.context_processors.auth',
        'django.contrib.messages.context_processors.messages',
    ]},
}]

globals().update({f'CELERY_{name.upper()}': value for name, value in json.loads(os.environ['SITE_CELERY']).items()})
globals().update(json.loads(os.environ.get('SITE_DJANGO', '{}')))
