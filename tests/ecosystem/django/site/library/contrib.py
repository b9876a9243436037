"""Django's contrib apps, configured with ObjectId primary keys."""

from django.contrib.admin.apps import AdminConfig
from django.contrib.auth.apps import AuthConfig
from django.contrib.contenttypes.apps import ContentTypesConfig

KEY = "django_mongodb_backend.fields.ObjectIdAutoField"


class LibraryAdminConfig(AdminConfig):
    default_auto_field = KEY


class LibraryAuthConfig(AuthConfig):
    default_auto_field = KEY


class LibraryContentTypesConfig(ContentTypesConfig):
    default_auto_field = KEY
