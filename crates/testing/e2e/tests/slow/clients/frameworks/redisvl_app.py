"""RedisVL: indexes and their query types, the semantic cache, message history and the router."""

from typing import Any

from common import DIMENSIONS, URL, embed, expect
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.redis.utils import array_to_buffer
from redisvl.utils.vectorize import CustomVectorizer

VECTORIZER = CustomVectorizer(embed)
PRODUCTS = [
    {"sku": "a", "text": "green tea", "kind": "hot drink", "price": 4, "shop": "10,50"},
    {"sku": "b", "text": "black tea with milk", "kind": "hot drink", "price": 6, "shop": "11,51"},
    {"sku": "c", "text": "steel kettle", "price": 30, "shop": "10.01,50"},
]


def queries(storage: str, algorithm: str) -> None:
    fields = [
        {"name": "sku", "type": "tag"},
        {"name": "text", "type": "text"},
        {"name": "kind", "type": "tag", "attrs": {"index_missing": True}},
        {"name": "price", "type": "numeric", "attrs": {"sortable": True}},
        {"name": "shop", "type": "geo"},
        {"name": "v", "type": "vector", "attrs": {"dims": DIMENSIONS, "algorithm": algorithm}},
    ]
    schema = {"index": {"name": "shop", "prefix": "product", "storage_type": storage}, "fields": fields}
    SearchIndex.from_dict(schema, redis_url=URL).create(overwrite=True, drop=True)
    index = SearchIndex.from_existing("shop", redis_url=URL)
    encode = list if storage == "json" else lambda vector: array_to_buffer(vector, "float32")
    index.load([it | {"v": encode(embed(it["text"]))} for it in PRODUCTS], id_field="sku")

    def skus(kind: Any, *args: object, **options: object) -> str:
        return "".join(it["sku"] for it in index.query(kind(*args, return_fields=["sku"], **options)))

    tea = embed("green tea")
    expect(skus(VectorQuery, tea, "v"), "abc")
    expect(skus(VectorQuery, tea, "v", filter_expression=(Tag("kind") == "hot drink") & (Num("price") > 4)), "b")
    expect(skus(VectorRangeQuery, tea, "v", distance_threshold=0.7), "ab")
    expect(skus(FilterQuery, Geo("shop") == GeoRadius(10, 50, 5, "km"), sort_by="price"), "ac")
    expect(skus(FilterQuery, (Text("text") % "bla*") | Tag("kind").is_missing(), sort_by="price"), "bc")
    expect(skus(TextQuery, "milk teas", "text", stopwords=None), "ba")
    expect(skus(AggregateHybridQuery, "kettle", "text", tea, "v", alpha=0.1, stopwords=None), "cab")
    expect(index.query(CountQuery(Text("text") != "green tea")), 2)
    expect([len(page) for page in index.paginate(FilterQuery(return_fields=["sku"]), page_size=2)], [2, 1])
    expect(index.clear(), 3)
    expect(index.info()["num_docs"], 0)


def semantic_cache() -> None:
    def connect() -> SemanticCache:
        fields = [{"name": "user", "type": "tag"}]
        return SemanticCache("answers", 0.15, ttl=600, vectorizer=VECTORIZER, filterable_fields=fields, redis_url=URL)

    connect().store("What is the capital of France?", "Paris", filters={"user": "u-1"})
    cache, prompt = connect(), "what is the capital city of France"
    expect([it["response"] for it in cache.check(prompt, filter_expression=Tag("user") == "u-1")], ["Paris"])
    expect(cache.check(prompt, filter_expression=Tag("user") == "u-2"), [])
    expect(cache.check("How do I boil rice?"), [])
    cache.delete()


def message_history() -> None:
    history = SemanticMessageHistory("chat", vectorizer=VECTORIZER, redis_url=URL)
    texts = ["I like green tea", "I live in Oslo", "It rains"]
    for text in texts:
        history.add_message({"role": "user", "content": text})
    expect(history.get_recent(top_k=2, as_text=True), texts[1:])
    expect(history.get_relevant("like green tea", as_text=True), texts[:1])


def router() -> None:
    routes = [Route(name="drinks", references=["green tea", "black tea"]), Route(name="trips", references=["night train"])]
    route = SemanticRouter("topics", routes, vectorizer=VECTORIZER, redis_url=URL)
    expect([route(text).name for text in ("green tea please", "the night train", "rice")], ["drinks", "trips", None])


queries("hash", "hnsw")
queries("json", "flat")
semantic_cache()
message_history()
router()
