"""Tracks in-flight requests and enforces their concurrency, memory and time limits.

Requests over the worker's limit are rejected, and no tenant can take all slots. A transfer larger than a small object
waits in a bounded queue for its share of the worker's memory. Smaller transfers have their own queue and budget, so
large ones never delay them.

One timer sweeps all requests every second, which avoids a timer per request. It cancels requests that have timed out or
are below the minimum transfer rate, and starts watching long-running requests for client disconnects.
"""

from __future__ import annotations

import asyncio
import enum
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from time import monotonic
from weakref import WeakValueDictionary

from dataplane.contracts.connection import FlowControl
from dataplane.contracts.principals import Principal
from dataplane.contracts.tenant_limits import RateLimits
from dataplane.errors import Overloaded
from dataplane.runtime.budget import ByteBudget
from dataplane.runtime.fairness.loop_turns import LoopTurns, loop_turns
from dataplane.runtime.fairness.requester import Requester, current_requester
from dataplane.runtime.system_limits.shortages import Shortage
from dataplane.runtime.token_bucket import TokenBucket
from dataplane.runtime.transfer_memory import TransferBudget, TransferMemory
from dataplane.telemetry import metrics
from s3gateway.admission.tenant_share import TenantLimiter, TenantLimiters
from s3gateway.http.stream import RequestStream

SWEEP_SECONDS = 1.0
"""The interval between sweeps, and thus the maximum delay in noticing a stalled or abandoned request."""
BUSY_REQUESTS = 16
"""The number of requests in flight above which an app's cheap requests start in turns, if other apps are active."""
SMALL_SHARE = 8
"""Transfers of at most one segment have 1/`SMALL_SHARE` of the memory reserved for them."""
UNVERIFIED_SHARE = 3
"""Bodies that precede the check of their signature have an additional budget of 1/`UNVERIFIED_SHARE` of the memory."""
GROWING_SHARE = 4
"""Requests that wait to enlarge their reservations may together hold 1/`GROWING_SHARE` of a budget."""


@dataclass(frozen=True, slots=True)
class InflightLimits:
    """The limits on one worker's requests."""

    requests: int = 1024
    open_transfers: int = 1 << 20
    """The maximum number of transfers that keep shard files open."""
    workers: int = 1
    """The number of workers on the node."""
    memory_bytes: int = 256 << 20
    """The memory budget for all request and response bodies. Data stored inline in a metadata row is not counted."""
    segment_bytes: int = 1 << 20
    waiting: int = 256
    """The maximum number of requests in each queue for memory."""
    wait_seconds: float = 5.0
    idle_seconds: float = 60.0
    """How long to wait for a client that neither sends nor reads data."""
    work_seconds: float = 600.0
    floor_bytes_per_second: int = 1024
    """The minimum average rate at which a client must send or read data. 0 disables the check."""
    grace_seconds: float = 30.0
    """The window over which the upload rate is averaged, counting only time spent waiting for the client."""


class CancelReason(enum.Enum):
    """The reason why the periodic check for timeouts and disconnects cancelled a request."""

    CLIENT_STALLED = "stalled client: nothing sent or read before the timeout"
    CLIENT_SLOW = "slow client: below the minimum transfer rate"
    OVERDUE = "processing timed out"
    CLIENT_GONE = "the client disconnected"


CLIENT_AT_FAULT = frozenset({CancelReason.CLIENT_STALLED, CancelReason.CLIENT_SLOW})
_ENDED = {reason: metrics.S3_ENDED.labels(reason.name.lower()) for reason in CancelReason}


class InflightRequest:
    """An in-flight request. `touch` extends its deadline each time data is received or sent."""

    __slots__ = (
        "_limits",
        "_registry",
        "_window",
        "ending",
        "expires_at",
        "flow_control",
        "has_files",
        "held",
        "requester",
        "sending",
        "sending_last",
        "slot_released",
        "stream",
        "task",
        "traffic",
        "transfer",
        "unverified",
        "watcher",
    )  # fmt: skip

    def __init__(self, task: asyncio.Task[object], registry: InflightRequests) -> None:
        self.task = task
        self._registry = registry
        self._limits = registry.limits
        self.held: list[tuple[ByteBudget, int]] | None = None
        """The request's memory reservations, as (budget, bytes) pairs."""
        self.unverified: tuple[tuple[ByteBudget, int], ...] = ()
        """The reservations for a body whose signature has not been verified yet."""
        self.has_files = False
        """Whether the request counts against the limit on transfers that keep files open."""
        self.transfer: TransferMemory | None = None
        """The reservation for streaming an object, which is released while the client is slow."""
        self.flow_control: FlowControl | None = None
        self.requester = Requester()
        self._window = (0.0, 0)
        self.expires_at = monotonic() + registry.limits.work_seconds
        self.stream: RequestStream | None = None
        self.sending = False
        """Whether response data is waiting for the client to read it."""
        self.sending_last = False
        """Whether the last piece of the response is being sent, so that a disconnect no longer cancels the request."""
        self.traffic: TenantLimiter | None = None
        """The tenant's traffic state, once the tenant is known."""
        self.slot_released = False
        """Whether the request occupies no slot, for example because it is being rejected with SlowDown."""
        self.watcher: asyncio.Task[None] | None = None
        self.ending: CancelReason | None = None

    def carry(self, stream: RequestStream) -> None:
        """Attach the request's body stream. The idle timeout applies until the stream is finished."""
        self.stream = stream
        if not stream.finished:
            self.touch()

    def touch(self) -> None:
        stream = self.stream
        receiving = stream is not None and not stream.finished
        limits = self._limits
        self.expires_at = monotonic() + (limits.idle_seconds if receiving or self.sending else limits.work_seconds)

    def begin_send(self, size: int) -> None:
        """Set the deadline for sending `size` bytes of the response.

        A large piece may take as long as the minimum rate allows. The HTTP server, which sees the socket, detects a
        complete stall.
        """
        self.sending = True
        limits = self._limits
        self.expires_at = monotonic() + limits.idle_seconds
        if size and limits.floor_bytes_per_second:
            self.expires_at += size / limits.floor_bytes_per_second

    def identify(self, principal: Principal) -> None:
        """Queue the request's work under its tenant, app and access key, without applying the tenant's limits."""
        self.requester.flow = (principal.tenant_id, principal.app_id, principal.credential_id)

    def assign_caller(self, principal: Principal) -> None:
        """Identify the caller and apply its tenant's limits. Raises `Overloaded`."""
        self.identify(principal)
        self.assign_tenant(principal.tenant_id, principal.tenant_name, principal.rates)

    async def schedule(self, kind: Hashable, *, is_costly: bool) -> None:
        """Classify the request once its caller is known. The rest of a costly request must run `in_turns`."""
        requester, registry = self.requester, self._registry
        tenant, app, key = requester.flow
        requester.flow, requester.is_costly = (tenant, app, (key, kind)), is_costly
        has_company = registry.note_active((tenant, app))
        if is_costly:
            return
        if has_company and self.traffic is not None and self.traffic.apps[app] > BUSY_REQUESTS:
            await registry.turns.wait(requester.flow)
        registry.turns.begin_cheap(self)

    def assign_tenant(self, tenant_id: int, name: str, rates: RateLimits | None) -> None:
        """Apply a tenant's limits as soon as the tenant is known. Raises `Overloaded` if it is over a limit."""
        self.requester.flow = (tenant_id, *self.requester.flow[1:])
        self._registry.admit(self, tenant_id, name, rates)
        if self.traffic is not None and self.traffic.upload is not None and self.stream is not None:
            self.stream.pace = self.throttle_upload

    def set_aside(self) -> None:
        """Release the request's worker and tenant slots. Streams of bucket events use this, having their own limit."""
        self._registry.release_slot(self)
        if self.traffic is not None:
            self.traffic.leave(self.requester.flow[1])
            self.traffic = None
        if self.flow_control is not None:
            self.flow_control.mark_endless()
        self.notice_disconnect()  # Otherwise a closed stream would count towards that limit until its next message.

    def notice_disconnect(self) -> None:
        """Cancel the request as soon as its client leaves. This has no effect until the body has been read."""
        if self.watcher is None and self.stream is not None and self.stream.finished:
            self.watcher = self.task.get_loop().create_task(_watch_disconnect(self, self.stream))

    async def throttle_upload(self, size: int) -> None:
        """Charge `size` received bytes to the tenant's upload limit, and wait until it may send more."""
        if self.traffic is not None and self.traffic.upload is not None:
            await self._pause(self.traffic.upload, size)

    async def throttle_download(self, size: int) -> None:
        """Wait until the tenant's download limit allows `size` bytes to be sent."""
        if self.traffic is not None and self.traffic.download is not None:
            await self._pause(self.traffic.download, size)

    async def _pause(self, bucket: TokenBucket, size: int) -> None:
        """Wait for the token bucket in short steps, extending the request's deadline after each."""
        seconds = bucket.take(size, monotonic())
        while seconds > 0:
            await asyncio.sleep(min(seconds, SWEEP_SECONDS))
            seconds -= SWEEP_SECONDS
            self.touch()

    async def hold(self, count: int) -> None:
        """Reserve `count` bytes of the worker's memory until the request ends. Raises `Overloaded`."""
        await self._reserve_files(count)
        registry = self._registry
        if self.held is None:
            self.held = []
        budget = registry.budget_for(count)
        share = registry.share_of(self.requester.flow[:2], budget)
        held = self.held
        held_bytes = sum(size for source, size in held if source is budget)
        share_left = share.total_bytes - sum(size for source, size in held if source is share)
        for source, size in ((share, min(count, share_left)), (budget, count)):
            if size <= 0:
                continue
            if not (taken := source.try_take(size)):
                with registry.growing(budget, held_bytes):
                    taken = await _reserve(source, size)
            held.append((source, taken))

    @contextmanager
    def receiving_unverified(self) -> Iterator[None]:
        """Count the request while it receives a body that precedes authentication. Raises `Overloaded`.

        The requests that name one tenant may take half of the available slots. A request that fails gives up its slot,
        because the rest of its body may be slow to arrive.
        """
        registry, tenant = self._registry, self.requester.flow[0]
        receiving = registry.receiving
        receiving[tenant] += 1
        try:
            if receiving[tenant] > max(registry.free, 0) + 1:
                metrics.S3_REFUSALS_REQUESTS.inc()
                raise Overloaded("The number of requests that are still sending their bodies")
            yield
        except Exception:
            registry.release_slot(self)
            raise
        finally:
            receiving[tenant] -= 1
            if not receiving[tenant]:
                del receiving[tenant]

    async def hold_unverified(self, count: int) -> None:
        """Reserve memory for a body that precedes authentication. Raises `Overloaded`."""
        budget = self._registry.unverified
        for source in (self._registry.share_of(self.requester.flow[0], budget, quarters=2), budget):
            count = await _reserve(source, count)
            self.unverified += ((source, count),)

    async def hold_verified(self, count: int) -> None:
        """Replace the reservation of `hold_unverified`, if any, with `count` bytes of `hold`. Raises `Overloaded`."""
        if self.unverified:
            await self.hold(count)
            self.release_unverified()

    def release_unverified(self) -> None:
        for budget, count in self.unverified:
            budget.give(count)
        self.unverified = ()

    async def reserve_transfer(self, count: int, *, is_upload: bool) -> TransferMemory:
        """Reserve memory for streaming an object from or to the client. Raises `Overloaded`."""
        self.end_transfer()
        await self._reserve_files(count)
        budget = self._registry.budget_for(count)
        self.transfer = TransferMemory(budget, await _reserve(budget, count, needs_slot=is_upload))
        if is_upload and self.flow_control is not None:
            self.transfer.on_change = self.flow_control.allow_read_ahead
        return self.transfer

    async def _reserve_files(self, count: int) -> None:
        """Reserve open files until the request ends. A transfer of one segment needs them too briefly to count."""
        files = self._registry.open_transfers
        if self.has_files or count <= self._limits.segment_bytes:
            return
        try:
            await files.take(1)
        except Overloaded:
            metrics.S3_REFUSALS.labels(Shortage.OPEN_FILES.label).inc()
            raise
        if self.has_files:  # Another task of this request was waiting too.
            files.give(1)
        self.has_files = True

    def end_transfer(self) -> None:
        if self.transfer is not None:
            self.transfer.on_change = None
            self.transfer.release()
            self.transfer = None

    def is_below_min_rate(self) -> bool:
        """Return whether the client sent below the minimum rate while the server waited for it. Call once per sweep."""
        stream, limits = self.stream, self._limits
        if stream is None or not stream.waiting or stream.finished or not limits.floor_bytes_per_second:
            return False
        seconds, begin_bytes = self._window
        seconds += SWEEP_SECONDS
        if seconds < limits.grace_seconds:
            self._window = (seconds, begin_bytes)
            return False
        self._window = (0.0, stream.received_bytes)
        return stream.received_bytes - begin_bytes < limits.floor_bytes_per_second * seconds

    @property
    def waits_for_client(self) -> bool:
        return self.sending or (self.stream is not None and self.stream.waiting)


class InflightRequests:
    """The in-flight requests of a worker."""

    def __init__(self, limits: InflightLimits) -> None:
        self.limits = limits
        small_bytes = limits.memory_bytes // SMALL_SHARE
        bounds = {"max_waiting": limits.waiting, "wait_seconds": limits.wait_seconds}
        self._small = TransferBudget("transfer memory", small_bytes, **bounds)  # type: ignore[arg-type]
        self._large = TransferBudget("transfer memory", limits.memory_bytes - small_bytes, **bounds)  # type: ignore[arg-type]
        self.open_transfers = ByteBudget("open files", limits.open_transfers, **bounds)  # type: ignore[arg-type]
        self.unverified = ByteBudget("unverified bodies", limits.memory_bytes // UNVERIFIED_SHARE, **bounds)  # type: ignore[arg-type]
        self.receiving: Counter[Hashable] = Counter()
        """The number of requests that are receiving an unverified body, by the tenant that they name."""
        self._growing_bytes: Counter[ByteBudget] = Counter()
        self._shares: WeakValueDictionary[Hashable, ByteBudget] = WeakValueDictionary()
        self._requests: set[InflightRequest] = set()
        self._released_slots = 0
        self._last_app: Hashable = None
        self._shared_until = 0.0
        self.turns = LoopTurns()
        """The scheduler, which is replaced with that of the event loop when a request enters."""
        self._tenants = TenantLimiters(limits.workers)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._sweep_due_at = 0.0
        self._on_sweep: Callable[[int], None] | None = None

    def __len__(self) -> int:
        return len(self._requests)

    @property
    def reserved_bytes(self) -> int:
        return self._small.used_bytes + self._large.used_bytes + self.unverified.used_bytes

    @property
    def waiting(self) -> int:
        return sum(budget.waiting for budget in (self._small, self._large, self.unverified, *self._shares.values()))

    @property
    def full(self) -> bool:
        return self.free < 1

    @property
    def free(self) -> int:
        """The number of free slots. Rejected requests take none, or a flood of them would keep the worker full."""
        return self.limits.requests - len(self._requests) + self._released_slots

    def report_to(self, on_sweep: Callable[[int], None]) -> None:
        """Register a callback that receives the in-flight count every second, and 0 after the last request ends."""
        self._on_sweep = on_sweep

    def enter(self) -> InflightRequest:
        """Register a new request. This must be called in the request's own task."""
        task = asyncio.current_task()
        assert task is not None, "requests run in tasks"
        loop = self._loop
        if loop is None or self._timer is None:
            loop = self._loop = task.get_loop()
            self.turns = loop_turns()
            self._schedule(loop)
        inflight = InflightRequest(task, self)
        self._requests.add(inflight)
        current_requester.set(inflight.requester)
        return inflight

    def note_active(self, app: Hashable) -> bool:
        """Record a request of an app, and return whether several apps have recently used the worker."""
        now = monotonic()
        if app != self._last_app:
            self._last_app, self._shared_until = app, now + SWEEP_SECONDS
        return now < self._shared_until

    def untracked(self) -> InflightRequest:
        """Return an `InflightRequest` that occupies no request slot and is exempt from the periodic timeout check."""
        task = asyncio.current_task()
        assert task is not None, "requests run in tasks"
        return InflightRequest(task, self)

    def admit(self, flight: InflightRequest, tenant_id: int, name: str, rates: RateLimits | None) -> None:
        try:
            flight.traffic = self._tenants.admit(tenant_id, name, rates, self.free + 1, flight.requester.flow[1])
        except Overloaded:
            self.release_slot(flight)
            raise

    def release_slot(self, inflight: InflightRequest) -> None:
        if not inflight.slot_released:
            inflight.slot_released = True
            self._released_slots += 1

    def leave(self, inflight: InflightRequest) -> None:
        self._requests.discard(inflight)
        self.turns.end_cheap(inflight)
        inflight.requester.is_costly = False  # Tasks that the request has started may outlive it.
        self._released_slots -= inflight.slot_released
        if inflight.traffic is not None:
            inflight.traffic.leave(inflight.requester.flow[1])
        if inflight.transfer is not None:
            inflight.end_transfer()
        if inflight.has_files:
            inflight.has_files = False
            self.open_transfers.give(1)
        if inflight.held is not None:
            for budget, count in inflight.held:
                budget.give(count)
            inflight.held = None
        if inflight.unverified:
            inflight.release_unverified()
        if inflight.watcher is not None:
            inflight.watcher.cancel()
        # Break the reference cycle with the stream, which would keep both alive until garbage collection.
        inflight.stream = inflight.flow_control = None

    def budget_for(self, count: int) -> TransferBudget:
        return self._small if count <= self.limits.segment_bytes else self._large

    def share_of(self, owner: Hashable, budget: ByteBudget, *, quarters: int = 3) -> ByteBudget:
        """Return the part of a budget that an app or tenant may fill with reservations that slow clients keep."""
        if (share := self._shares.get((owner, budget))) is None:
            limits, total_bytes = self.limits, max(1, budget.total_bytes * quarters // 4)
            share = self._shares[owner, budget] = ByteBudget(
                "transfer memory", total_bytes, max_waiting=limits.waiting, wait_seconds=limits.wait_seconds
            )
        return share

    @contextmanager
    def growing(self, budget: ByteBudget, held_bytes: int) -> Iterator[None]:
        """Let a request that holds `held_bytes` of a budget wait for more, or raise `Overloaded`.

        If such requests could fill the budget, they would all wait for each other until they time out.
        """
        others = self._growing_bytes[budget]
        if held_bytes and others and others + held_bytes > budget.total_bytes // GROWING_SHARE:
            metrics.S3_REFUSALS_MEMORY.inc()
            raise Overloaded("the line for transfer memory")
        self._growing_bytes[budget] += held_bytes
        try:
            yield
        finally:
            self._growing_bytes[budget] -= held_bytes

    def _schedule(self, loop: asyncio.AbstractEventLoop) -> None:
        self._sweep_due_at = monotonic() + SWEEP_SECONDS
        self._timer = loop.call_later(SWEEP_SECONDS, self._sweep)

    def _sweep(self) -> None:
        assert self._loop is not None
        now = monotonic()
        for inflight in self._requests:
            if now >= inflight.expires_at:
                inflight.expires_at = now + self.limits.idle_seconds
                _cancel(inflight, CancelReason.CLIENT_STALLED if inflight.waits_for_client else CancelReason.OVERDUE)
            elif inflight.is_below_min_rate():
                _cancel(inflight, CancelReason.CLIENT_SLOW)
            else:
                inflight.notice_disconnect()
        self._tenants.sweep()
        metrics.LOOP_LAG_SECONDS.set(max(0.0, now - self._sweep_due_at) if self._requests else 0.0)
        metrics.S3_TRANSFER_BYTES.set(self.reserved_bytes)
        metrics.S3_TRANSFERS_WAITING.set(self.waiting)
        if self._on_sweep is not None:
            self._on_sweep(len(self._requests))
        self._timer = None
        if self._requests:  # The timer runs only while requests are in flight, so an idle worker does not wake up.
            self._schedule(self._loop)


async def _reserve(budget: ByteBudget, count: int, *, needs_slot: bool = True) -> int:
    """Reserve memory and record any wait. Raises `Overloaded` if the queue is full or the wait times out."""
    if taken := budget.try_take(count):
        return taken
    began = monotonic()
    try:
        return await budget.take(count, needs_slot=needs_slot)
    except Overloaded:
        metrics.S3_REFUSALS_MEMORY.inc()
        raise
    finally:
        metrics.S3_ADMISSION_SECONDS.observe(monotonic() - began)


def _cancel(inflight: InflightRequest, ending: CancelReason) -> None:
    inflight.ending = ending
    _ENDED[ending].inc()
    inflight.task.cancel()


async def _watch_disconnect(inflight: InflightRequest, stream: RequestStream) -> None:
    await stream.disconnected()
    if not inflight.sending_last:
        _cancel(inflight, CancelReason.CLIENT_GONE)
