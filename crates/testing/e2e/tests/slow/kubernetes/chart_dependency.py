"""The group's chart as a dependency of an application's chart, which owns the Secret and changes it in the same upgrade."""

import json
import shutil
from typing import Any

from kube import IMAGE, NEXT_IMAGE, WORK, Failed, until
from release import CHART, MISSING_IMAGE, Release, image, refused, release

SECRET = """
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Values.rubellite.auth.existingSecret }}
  labels: {version: {{ quote .Values.version }}}
data:
  {{- range $key, $password := .Values.keys }}
  {{ $key }}: {{ b64enc $password }}
  {{- end }}
"""


class Parent(Release):
    """`values` are those of the dependency, and `own` those of the parent."""

    def __init__(self, namespace: str, name: str) -> None:
        super().__init__(namespace, name)
        self.chart = WORK / namespace
        shutil.copytree(CHART, self.chart / "charts/rubellite")
        (self.chart / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: rubellite, version: '*'}]}")
        (self.chart / "templates").mkdir()
        (self.chart / "templates/secret.yaml").write_text(SECRET)
        self.own: dict[str, Any] = {"version": "one", "keys": {"password": self.login}}
        # The name that the dependency would give to a Secret of its own.
        self.values["auth"] = {"existingSecret": name}

    def submit(self, **values: object) -> str:
        return self.helm("upgrade", str(self.chart), "--install", "-f-", stdin=json.dumps(self.own | {"rubellite": self.values | values}))


def chart_parent_secret() -> None:
    with release("parent-secret", Parent) as db:
        db.apply()
        first, before = db.login, db.processes()
        with db.writing("a new password"):
            db.own["keys"] = {"password": "second", "password.previous": first}
            db.apply()
            until("the new password", lambda: db.accepting("default", "second") == 3, 120)
            db.login, db.own["keys"] = "second", {"password": "second"}
            db.apply()
            until("the revocation", lambda: not db.accepting("default", first), 120)
            db.helm("rollback")
            until("the rollback", lambda: db.accepting("default", first) == 3, 120)
        assert db.processes() == before
        with db.writing("a new user with its password"):
            db.own["keys"]["reports"] = "reports-1"
            db.apply(auth={"existingSecret": "db", "aclUsers": {"reports": {"permissions": "~* +@read"}}})
        assert db.accepting("reports", "reports-1") == 3 and not db.accepting("default", first)
        with db.writing("another Secret"):
            db.own["keys"]["reports"] = "reports-2"
            db.apply(auth=db.values["auth"] | {"existingSecret": "other"})
        assert db.accepting("reports", "reports-2") == 3


def chart_parent_down_member() -> None:
    with release("parent-down", Parent) as db:
        db.apply()
        with db.writing("deploying the application without a member"), db.no_new_pods():
            db.kubectl("delete", "pod/db-0")
            until("the status", lambda: db.kubectl("get", "statefulset/db", "-ojsonpath={.status.readyReplicas}") == "2")
            before = db.processes()
            for version in "two", "three":
                db.own["version"] = version
                db.submit()
            with refused("would stop the group"):
                db.submit(image=image(NEXT_IMAGE))
        assert before < db.processes()


def chart_parent_corrected() -> None:
    with release("parent-corrected", Parent) as db:
        db.submit(image=MISSING_IMAGE)
        db.wait_for_missing_image()
        db.own["version"] = "two"
        db.submit(image=MISSING_IMAGE)
        try:
            advice = db.submit(image=image(IMAGE))
        except Failed as error:
            advice = str(error)
        assert "skipUpgradeChecks" in advice
        db.submit(skipUpgradeChecks=True)
        db.repair_as_advised(advice)


ALL = [chart_parent_secret, chart_parent_down_member, chart_parent_corrected]
