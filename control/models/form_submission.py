"""The console forms that have been submitted. All workers and nodes share them, so that none is processed twice."""

from __future__ import annotations

from django.db import models
from django.db.models.functions import Now


class FormSubmission(models.Model):
    digest = models.CharField(max_length=64, primary_key=True)
    updated_at = models.DateTimeField(db_default=Now(), db_index=True)
    is_finished = models.BooleanField(db_default=False)
    sealed_result = models.BinaryField(null=True)
    """The response, encrypted with a key that only the browser's requests can supply."""

    class Meta:
        default_permissions = ()
        indexes = [
            models.Index(fields=["updated_at"], condition=models.Q(sealed_result__isnull=False), name="form_results")
        ]

    def __str__(self) -> str:
        return self.digest
