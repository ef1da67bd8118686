"""A Kubernetes cluster of one machine in a sandbox. Its control plane runs as plain processes, without images."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import yaml

from anvil_durability.databases.binaries import find_binaries
from tests.containers.images import full_name
from tests.containers.sandbox import Sandbox
from tests.support.waiting import wait_until

ADDRESS = "10.200.0.1"
_PODS, _SERVICES = "10.200.0.0/24", "10.96.0.0/16"
_STATE = Path("/var/lib/cluster")
_KUBECONFIG = _STATE / "super-admin.conf"
_PAUSE = "localhost/pause:1"
_VOLUMES = 32
_KERNEL_SETTINGS = {"kernel/panic": 10, "kernel/panic_on_oops": 1, "vm/overcommit_memory": 1}
"""The kubelet would write these. It gets files that already have its values instead."""


class Kubernetes:
    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox = sandbox
        sandbox.environment["KUBECONFIG"] = str(_KUBECONFIG)
        self._start_network()
        self._start_runtime()
        self._start_control_plane()
        self._start_machine()
        self._start_postgres()

    def load(self, *tags: str) -> None:
        for tag in tags:
            self._import(full_name(tag), full_name(tag))

    def create_database(self, name: str) -> str:
        """Create an empty database on a PostgreSQL outside the pods, and return its URL for the chart."""
        self._postgres("createdb", "--host=/dev/shm", "--username=anvil", name)
        return f"postgresql://anvil:$(POSTGRES_PASSWORD)@{ADDRESS}/{name}"

    def _write(self, name: str, content: Any) -> Path:
        path = self.sandbox.path(str(_STATE / name))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return _STATE / name

    def _wait(self, *command: str) -> None:
        wait_until(lambda: self.sandbox.attempt(*command).returncode == 0, f"{command} succeeds", 300, 0.5)

    def _start(self, program: str, **flags: object) -> None:
        self.sandbox.start(program, *(f"--{name.replace('_', '-')}={value}" for name, value in flags.items()))

    def _start_network(self) -> None:
        commands = f"link add cni0 type bridge\naddress add {ADDRESS}/24 dev cni0\nlink set cni0 up\n"
        self.sandbox.run("ip", "-batch", "-", text=f"{commands}route add {_SERVICES} dev cni0\n")
        self.sandbox.run("sysctl", "-w", "net.ipv4.ip_forward=1", "net.bridge.bridge-nf-call-iptables=1")
        addresses = {"type": "host-local", "subnet": _PODS}
        bridge = {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "hairpinMode": True, "ipam": addresses}
        self._write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})

    def _start_runtime(self) -> None:
        settings = f"""
            version = 2
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{_STATE}/cni"}}
            disable_hugetlb_controller = true
            restrict_oom_score_adj = true
            sandbox_image = "{_PAUSE}"
        """
        self._start("containerd", config=self._write("containerd.toml", settings))
        run = self.sandbox.run
        container = run("buildah", "from", "scratch").strip()
        run("buildah", "copy", container, Path(shutil.which("catatonit") or "").resolve(), "/pause")
        run("buildah", "config", "--entrypoint", '["/pause", "-P"]', "--user", "65535", container)
        image = run("buildah", "commit", "--quiet", "--rm", container).strip()
        self._wait("ctr", "version")
        self._import(image, _PAUSE)
        run("buildah", "rmi", image)

    def _import(self, image: str, name: str) -> None:
        archive = "/var/tmp/image.tar"
        self.sandbox.run("buildah", "push", "--quiet", image, f"docker-archive:{archive}:{name}")
        self.sandbox.run("ctr", "--namespace=k8s.io", "images", "import", archive)
        self.sandbox.path(archive).unlink()

    def _start_control_plane(self) -> None:
        api, keys = {"apiVersion": "kubeadm.k8s.io/v1beta4"}, _STATE / "pki"
        documents = (
            {**api, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": ADDRESS}},
            {
                **api,
                "kind": "ClusterConfiguration",
                "kubernetesVersion": self.sandbox.run("kubelet", "--version").split()[1],
                "certificatesDir": str(keys),
                "networking": {"serviceSubnet": _SERVICES},
            },
        )
        settings = f"--config={self._write('kubeadm.yaml', yaml.safe_dump_all(documents))}"
        self.sandbox.run("kubeadm", "init", "phase", "certs", "all", settings)
        self.sandbox.run(
            "kubeadm", "init", "phase", "kubeconfig", "super-admin", settings, f"--kubeconfig-dir={_STATE}"
        )
        self._start("etcd", data_dir="/dev/shm/etcd")
        self._start(
            "kube-apiserver",
            advertise_address=ADDRESS,
            authorization_mode="RBAC",
            client_ca_file=keys / "ca.crt",
            etcd_servers="http://127.0.0.1:2379",
            kubelet_client_certificate=keys / "apiserver-kubelet-client.crt",
            kubelet_client_key=keys / "apiserver-kubelet-client.key",
            kubelet_preferred_address_types="InternalIP",
            service_account_issuer="https://kubernetes.default.svc",
            service_account_key_file=keys / "sa.pub",
            service_account_signing_key_file=keys / "sa.key",
            service_cluster_ip_range=_SERVICES,
            tls_cert_file=keys / "apiserver.crt",
            tls_private_key_file=keys / "apiserver.key",
        )
        self._wait("kubectl", "get", "--raw", "/readyz")
        alone = {"kubeconfig": _KUBECONFIG, "leader_elect": "false"}
        signing = {"root_ca_file": keys / "ca.crt", "service_account_private_key_file": keys / "sa.key"}
        self._start("kube-controller-manager", **alone, **signing)
        self._start("kube-scheduler", **alone)
        zones = f"cluster.local {{\n bind {ADDRESS}\n kubernetes {{\n kubeconfig {_KUBECONFIG}\n }}\n}}\n"
        zones += f". {{\n bind {ADDRESS}\n template ANY ANY {{\n rcode NXDOMAIN\n }}\n}}\n"
        self._start("coredns", conf=self._write("Corefile", zones))

    def _start_machine(self) -> None:
        unchanged = ("conntrack_max_per_core", "conntrack_tcp_timeout_established", "conntrack_tcp_timeout_close_wait")
        self._start(
            "kube-proxy", kubeconfig=_KUBECONFIG, cluster_cidr=_PODS, oom_score_adj=0, **dict.fromkeys(unchanged, 0)
        )
        for name, value in _KERNEL_SETTINGS.items():
            self.sandbox.run("mount", "--bind", self._write(name, value), f"/proc/sys/{name}")
        settings = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": f"{_STATE}/pki/ca.crt"}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "cgroupDriver": "cgroupfs",
            "clusterDNS": [ADDRESS],
            "clusterDomain": "cluster.local",
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
            "evictionHard": dict.fromkeys(("memory.available", "nodefs.available", "imagefs.available"), "0%"),
            "failCgroupV1": False,
            "failSwapOn": False,
            "featureGates": {"KubeletInUserNamespace": True},
            "imageGCHighThresholdPercent": 100,
            "oomScoreAdj": 0,
            "volumePluginDir": f"{_STATE}/plugins",
        }
        self._start("kubelet", config=self._write("kubelet.json", settings), kubeconfig=_KUBECONFIG, node_ip=ADDRESS)
        volumes = {"apiVersion": "v1", "kind": "List", "items": [self._volume(number) for number in range(_VOLUMES)]}
        self.sandbox.run("kubectl", "create", "--filename=-", text=json.dumps(volumes))
        self._wait("kubectl", "wait", "--for=condition=Ready", "node/sandbox")

    def _volume(self, number: int) -> dict[str, Any]:
        path = f"{_STATE}/volumes/{number}"
        self.sandbox.path(path).mkdir(parents=True)
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "100Gi"},
            "local": {"path": path},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
        }
        return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"local-{number}"}, "spec": spec}

    def _postgres(self, program: str, *arguments: str) -> None:
        programs = Path(find_binaries())
        self.sandbox.run("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", programs / program, *arguments)

    def _start_postgres(self) -> None:
        data = f"{_STATE}/postgres"
        subprocess.run(["install", "--directory", "--owner=65534", self.sandbox.path(data)], check=True)
        self._postgres(
            "initdb", "--no-sync", "--auth=trust", "--username=anvil", "--encoding=UTF8", "--no-locale", data
        )
        self._write("postgres/pg_hba.conf", f"local all all trust\nhost all all {_PODS} trust\n")
        self._postgres("pg_ctl", "start", "-D", data, "-l", f"{data}/log", "-o", f"-h {ADDRESS} -k /dev/shm -N 600")
