from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=100, unique=True)


class Subject(models.Model):
    name = models.CharField(max_length=100)


class Book(models.Model):
    title = models.CharField(max_length=200)
    year = models.IntegerField(db_index=True)
    author = models.ForeignKey(Author, models.CASCADE, related_name="books")
    subjects = models.ManyToManyField(Subject, related_name="books")
