from django.contrib import admin

from .models import Book


@admin.register(Book)
class BookAdmin(admin.ModelAdmin):
    list_display = ["title", "year", "author__name"]
    list_filter = ["author__name"]
    search_fields = ["title", "author__name"]
