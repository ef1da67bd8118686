"""The messages of the native API, `anvil.v1`, loaded from the descriptors that `make proto` writes to this package.

They use a private descriptor pool. protobuf's default pool rejects a second file with the same name and different
content, and the server's definitions, possibly of another version, may be loaded in the same process. Unlike generated
modules, the descriptors do not depend on the protobuf version that wrote them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from anvil.client.protocol.auth_pb2 import *  # noqa: F403
    from anvil.client.protocol.buckets_pb2 import *  # noqa: F403
    from anvil.client.protocol.leases_pb2 import *  # noqa: F403
    from anvil.client.protocol.links_pb2 import *  # noqa: F403
    from anvil.client.protocol.objects_pb2 import *  # noqa: F403
    from anvil.client.protocol.search_pb2 import *  # noqa: F403
    from anvil.client.protocol.streams_pb2 import *  # noqa: F403
    from anvil.client.protocol.uploads_pb2 import *  # noqa: F403
    from anvil.client.protocol.watch_pb2 import *  # noqa: F403
else:
    from importlib.resources import files

    from google.protobuf.descriptor_pb2 import FileDescriptorSet
    from google.protobuf.descriptor_pool import DescriptorPool
    from google.protobuf.message_factory import GetMessageClass

    _POOL = DescriptorPool()
    for _file in FileDescriptorSet.FromString(files(__name__).joinpath("v1.binpb").read_bytes()).file:
        _POOL.AddSerializedFile(_file.SerializeToString())
        if _file.package == "anvil.v1":
            _messages = _POOL.FindFileByName(_file.name).message_types_by_name
            globals().update({name: GetMessageClass(message) for name, message in _messages.items()})
