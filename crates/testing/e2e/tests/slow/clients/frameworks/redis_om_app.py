"""Redis OM: migrations, and queries on hash models and nested JSON models."""

import datetime
import struct
from typing import Any

from common import DIMENSIONS, embed, expect
from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, KNNExpression, Migrator, VectorFieldOptions

VECTOR = VectorFieldOptions.flat(VectorFieldOptions.TYPE.FLOAT32, DIMENSIONS, VectorFieldOptions.DISTANCE_METRIC.COSINE)


class Account(HashModel, index=True):
    email: str = Field(index=True)
    number: int = Field(index=True, sortable=True)
    opened: datetime.date = Field(index=True)


class Origin(EmbeddedJsonModel, index=True):
    country: str = Field(index=True)


class Product(JsonModel, index=True):
    number: int = Field(index=True, sortable=True)
    title: str = Field(index=True, full_text_search=True)
    labels: list[str] = Field(index=True)
    in_stock: bool = Field(index=True)
    origin: Origin
    embedding: list[float] = Field(vector_options=VECTOR)
    distance: float | None = Field(None, index=False)


def numbers(query: Any) -> list[int]:
    return [it.number for it in query.sort_by("number").all()]


def hashes() -> None:
    for number in range(1, 26):
        Account(email=f"user-{number}@example.com", number=number, opened=datetime.date(2024, 1, number)).save()
    expect(numbers(Account.find(Account.email == "user-7@example.com")), [7])
    expect(numbers(Account.find(~(Account.number > 2) | (Account.opened > datetime.date(2024, 1, 24)))), [1, 2, 25])
    expect(numbers(Account.find(Account.email.startswith("user-2") & (Account.number << [1, 2, 21]))), [2, 21])
    expect([it.number for it in Account.find().sort_by("-number").page(offset=2, limit=2)], [23, 22])
    Account.find(Account.number == 1).update(number=100)
    Account.find(Account.number < 25).delete()
    expect((Account.find().count(), numbers(Account.find())), (2, [25, 100]))


def documents() -> None:
    for number, (title, country) in enumerate([("green tea", "Sri Lanka"), ("black tea", "India"), ("kettles", "India")]):
        details = {"labels": title.split(), "in_stock": number > 0, "origin": Origin(country=country)}
        Product(number=number, title=title, embedding=embed(title), **details).save()
    expect(numbers(Product.find(Product.origin.country == "Sri Lanka")), [0])
    expect(numbers(Product.find(Product.title % "kettle")), [2])
    expect(numbers(Product.find(Product.labels << ["tea"], Product.in_stock == True)), [1])  # noqa: E712
    vector = struct.pack(f"<{DIMENSIONS}f", *embed("black tea"))
    nearest = KNNExpression(k=2, vector_field=Product.embedding, score_field=Product.distance, reference_vector=vector)
    expect([it.number for it in Product.find(knn=nearest).all()], [1, 0])


Migrator().run()
hashes()
Migrator().run()
documents()
