"""Lists the stored policies that do not work as written."""

from __future__ import annotations

from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "List stored IAM, trust, bucket and vector bucket policies that cannot be read, have a condition key that "
        "cannot be evaluated, name an unknown S3 action or a folder without its final *, or trust too many users of a "
        "provider. Exits with 1 if there are any."
    )

    def run(self, **options: Any) -> None:
        from control.services.iam.policy_problems import PolicyProblem, all_problems

        problems = [problem._asdict() for problem in all_problems()]
        self.list(problems, columns=PolicyProblem._fields)
        if problems:
            raise CommandError(
                "These policies do not work as written. Correct or delete them.", returncode=EXIT_FAILURE
            )
