"""IAM operations on OpenID Connect providers."""

from __future__ import annotations

from control.iam.call import IamCall, IamResult, tag_list
from control.models import OpenIdProvider
from control.services.iam import providers
from dataplane.errors import NoSuchResource


def provider_arn(account: str, url: str) -> str:
    return f"arn:aws:iam::{account}:oidc-provider/{url.partition('://')[2]}"


def provider_of(call: IamCall) -> OpenIdProvider:
    arn = call.text("OpenIDConnectProviderArn")
    address = arn.partition(":oidc-provider/")[2]
    rows = OpenIdProvider.objects.select_related("tenant").filter(tenant=call.tenant)
    found = rows.filter(url__in=[f"https://{address}", f"http://{address}"]).first()
    if found is None or provider_arn(call.account, found.url) != arn:
        raise NoSuchResource("OpenID Connect provider", arn)
    return found


def create_open_id_connect_provider(call: IamCall) -> IamResult:
    provider = providers.create(
        call.tenant.pk,
        call.text("Url"),
        client_ids=call.texts("ClientIDList"),
        thumbprints=call.texts("ThumbprintList"),
        tags=call.tags(),
        origin=call.origin,
    )
    tags = {"Tags": tag_list(provider.tags)} if provider.tags else {}
    return {"OpenIDConnectProviderArn": provider_arn(call.account, provider.url), **tags}


def get_open_id_connect_provider(call: IamCall) -> IamResult:
    provider = provider_of(call)
    return {
        "Url": provider.url.removeprefix("https://"),  # AWS omits the scheme, because it supports only HTTPS.
        "ClientIDList": provider.client_ids,
        "ThumbprintList": provider.thumbprints,
        "CreateDate": provider.created_at,
        **({"Tags": tag_list(provider.tags)} if provider.tags else {}),
    }


def list_open_id_connect_providers(call: IamCall) -> IamResult:
    rows = OpenIdProvider.objects.filter(tenant=call.tenant).order_by("url")
    return {"OpenIDConnectProviderList": [{"Arn": provider_arn(call.account, row.url)} for row in rows]}


def delete_open_id_connect_provider(call: IamCall) -> None:
    providers.delete(provider_of(call), origin=call.origin)


def add_client_id_to_open_id_connect_provider(call: IamCall) -> None:
    provider = provider_of(call)
    providers.update(provider, client_ids=[*provider.client_ids, call.text("ClientID")], origin=call.origin)


def remove_client_id_from_open_id_connect_provider(call: IamCall) -> None:
    provider, removed = provider_of(call), call.text("ClientID")
    remaining = [client_id for client_id in provider.client_ids if client_id != removed]
    providers.update(provider, client_ids=remaining, origin=call.origin)


def update_open_id_connect_provider_thumbprint(call: IamCall) -> None:
    providers.update(provider_of(call), thumbprints=call.texts("ThumbprintList"), origin=call.origin)


def tag_open_id_connect_provider(call: IamCall) -> None:
    provider = provider_of(call)
    providers.update(provider, tags={**provider.tags, **call.tags()}, origin=call.origin)


def untag_open_id_connect_provider(call: IamCall) -> None:
    provider, removed = provider_of(call), call.texts("TagKeys")
    remaining = {key: value for key, value in provider.tags.items() if key not in removed}
    providers.update(provider, tags=remaining, origin=call.origin)


def list_open_id_connect_provider_tags(call: IamCall) -> IamResult:
    return call.page_of_tags(provider_of(call).tags)
