"""The steps that give and end access, on either side of a cut."""

from __future__ import annotations

import random

from tests.model.reference import require
from tests.model.regions.deployment import Region
from tests.model.regions.reference import Access, Key
from tests.model.regions.world import World
from tests.support.identities import allow, document


def grant(world: World, chance: random.Random) -> None:
    """Create some users, and sometimes a tenant with an app."""
    region = chance.choice(world.writable_regions())
    for tenant in ("", "", "", *chance.choice([(), (f"tenant-{len(world.model.keys)}",)])):
        name = f"client-{len(world.model.keys)}"
        if tenant:
            app = f"--tenant-name {tenant} --app-name {name}"
            region.command(f"admin tenants create --name {tenant}")
            issued = region.document(f"admin apps create {app}")
            region.command(f"admin grants create {app} --action '*' --resource '*'")
            secrets = issued["client_id"], issued["client_secret"]
        else:
            with region.iam() as iam:
                iam.create_user(UserName=name)
                iam.put_user_policy(UserName=name, PolicyName="all", PolicyDocument=document(allow("s3:*")))
                issued = iam.create_access_key(UserName=name)["AccessKey"]
            secrets = issued["AccessKeyId"], issued["SecretAccessKey"]
        access = dict.fromkeys(world.model.contents, Access.ARRIVING)
        world.model.keys[name] = Key(name, tenant, *secrets, access, {region.name})


def revoke(world: World, chance: random.Random) -> None:
    """End some access in each running region."""
    with world.traffic(chance):
        for region in chance.sample(world.deployment.running, len(world.deployment.running)):
            revoke_in(world, region, chance)


def revoke_in(world: World, region: Region, chance: random.Random) -> None:
    valid = [key for key in world.model.keys.values() if {*key.access.values()} <= {Access.WORKS, Access.ARRIVING}]
    if not (known := [key for key in valid if key.access[region.name] is Access.WORKS]):
        return
    key = chance.choice(known)
    if key.tenant or region not in world.writable_regions() or chance.random() < 0.4:
        subjects = [f"apps disable --app-name {key.name}", f"tenants disable --name {key.tenant}"] if key.tenant else []
        disable(world, region, key, chance.choice(["", *subjects]))
        return
    action, parameters = chance.choice(
        [
            ("delete_access_key", {"AccessKeyId": key.access_key}),
            ("update_access_key", {"AccessKeyId": key.access_key, "Status": "Inactive"}),
            ("delete_user_policy", {"PolicyName": "all"}),
        ]
    )
    key.begin_revocation()
    with region.iam() as iam:
        getattr(iam, action)(UserName=key.name, **parameters)
    key.reached = {region.name}


def disable(world: World, region: Region, key: Key, command: str = "") -> None:
    """Revoke with a command, whose exit status must tell whether every region has the change."""
    key.begin_revocation()
    done = region.attempt(f"admin {command or f'credentials disable --client-id {key.access_key}'}")
    if world.is_connected:
        require(not done.returncode, f"The revocation has failed in {region.name}: {done.stderr}")
    elif not (world.is_given_up and region is world.deployment.first):
        says_so = "has not confirmed" in done.stderr or "in this region only" in done.stderr
        require(done.returncode == 1 and says_so, f"{region.name} does not report the other region: {done.stderr}")
    key.reached = {*world.model.contents} if world.is_connected else {region.name}
