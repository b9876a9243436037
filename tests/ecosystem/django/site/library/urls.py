from django.contrib import admin
from django.urls import path

from .views import publish

urlpatterns = [path("admin/", admin.site.urls), path("publish/<str:name>/", publish)]
