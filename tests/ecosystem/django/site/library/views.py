from django.http import HttpResponse

from .models import Author, Book


def publish(request, name):
    """Creates an author and a book. Fails between the two writes if the title is missing."""
    author = Author.objects.create(name=name)
    Book.objects.create(title=request.GET["title"], year=2000, author=author)
    return HttpResponse(str(author.books.count()))
