"""confluent-kafka and kafka-python against `kafkasim serve` with TLS, SASL and ACLs. Argument: the kafkasim binary."""

import contextlib
import subprocess
import sys
import tempfile
from pathlib import Path

import kafka
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import (
    AclBinding, AclOperation, AclPermissionType, AdminClient, NewTopic, ResourcePatternType, ResourceType, ScramCredentialInfo, ScramMechanism,
    UserScramCredentialUpsertion,
)

from common import TIMEOUT, expect, until

COMMON = """
ssl.keystore.type=PEM
ssl.keystore.location={home}/broker.pem
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:CN=admin,O=shop
"""
SASL = """
listener.security.protocol.map=CLIENT:SASL_SSL
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
connections.max.reauth.ms=2000
listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
"""
CERTIFICATES = """
listener.security.protocol.map=CLIENT:SSL
ssl.client.auth=required
ssl.truststore.type=PEM
ssl.truststore.location={home}/ca.crt
"""


def certificates(home):
    """Writes ca.crt, and a key with a certificate to broker.pem, admin.pem and alice.pem."""
    def create(name, *more):
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/O=shop/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt"]
        subprocess.run([*command, *more], cwd=home, check=True, capture_output=True)
        (home / f"{name}.pem").write_text((home / f"{name}.key").read_text() + (home / f"{name}.crt").read_text())

    create("ca")
    for name in ("broker", "admin", "alice"):
        create(name, "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE")


@contextlib.contextmanager
def serve(home, configs, *options):
    """Yields `bootstrap.servers`. The checks of the cluster must hold."""
    (home / "security.properties").write_text((COMMON + configs).format(home=home))
    command = [sys.argv[1], "serve", "--port=0", f"--security={home}/security.properties", *options]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        try:
            yield server.stdout.readline().strip().split("=")[1]
        finally:
            server.terminate()
            report = server.stdout.read()
    expect(f"the exit code, with\n{report}", 0, server.returncode)


def write(config, topic):
    """Returns the name of the error with which a record fails, or `None`."""
    errors, producer = [], Producer(config | {"enable.idempotence": True, "error_cb": lambda error: errors.append(error)})
    producer.produce(topic, b"hello", on_delivery=lambda error, _: errors.append(error))
    until("a result", True, lambda: producer.poll(0.05) >= 0 and bool(errors))
    return errors[0] and errors[0].name()


def read(config, group):
    consumer = Consumer(config | {"group.id": group, "group.protocol": "consumer", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    with contextlib.closing(consumer):
        record = consumer.poll(TIMEOUT)
        return record.error().name() if record.error() else record.value()


def allow(admin, principal):
    wanted = [(ResourceType.TOPIC, "orders", AclOperation.WRITE), (ResourceType.TOPIC, "orders", AclOperation.READ), (ResourceType.GROUP, "billing", AclOperation.READ)]
    acls = [AclBinding(kind, name, ResourcePatternType.LITERAL, principal, "*", operation, AclPermissionType.ALLOW) for kind, name, operation in wanted]
    until("the brokers", 3, lambda: len(admin.list_topics(timeout=TIMEOUT).brokers))
    for result in [*admin.create_topics([NewTopic("orders", 1, 3)]).values(), *admin.create_acls(acls).values()]:
        result.result()


def with_sasl(home):
    with serve(home, SASL, "--add-scram", "SCRAM-SHA-512=[name=admin,password=secret]") as servers:
        def config(mechanism, user, password="secret"):
            return {
                "bootstrap.servers": servers, "security.protocol": "SASL_SSL", "ssl.ca.location": f"{home}/ca.crt", "log_level": 0,
                "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password,
            }

        admin = AdminClient(config("SCRAM-SHA-512", "admin"))
        allow(admin, "User:alice")
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            admin.alter_user_scram_credentials([UserScramCredentialUpsertion("alice", ScramCredentialInfo(mechanism, 8192), b"secret")])["alice"].result()
        for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
            until(f"a write with {mechanism}", None, lambda: write(config(mechanism, "alice"), "orders"))
            expect(f"a wrong password with {mechanism}", "_AUTHENTICATION", write(config(mechanism, "alice", "wrong"), "orders"))
            producer = kafka.KafkaProducer(
                bootstrap_servers=servers, security_protocol="SASL_SSL", ssl_cafile=f"{home}/ca.crt", sasl_mechanism=mechanism,
                sasl_plain_username="alice", sasl_plain_password="secret",
            )
            producer.send("orders", b"hello").get(TIMEOUT)
            producer.close()
        alice = config("PLAIN", "alice")
        expect("a write to another topic", "TOPIC_AUTHORIZATION_FAILED", write(alice, "payments"))
        expect("a read", b"hello", read(alice, "billing"))
        expect("a read in another group", "GROUP_AUTHORIZATION_FAILED", read(alice, "audit"))
        # The admin client's session has been renewed by now.
        expect("alice's credentials", 2, len(admin.describe_user_scram_credentials(["alice"])["alice"].result().scram_credential_infos))


def with_certificates(home):
    with serve(home, CERTIFICATES) as servers:
        def config(name):
            own = {"ssl.certificate.location": f"{home}/{name}.crt", "ssl.key.location": f"{home}/{name}.key"}
            return {"bootstrap.servers": servers, "security.protocol": "SSL", "ssl.ca.location": f"{home}/ca.crt", "log_level": 0} | own

        allow(AdminClient(config("admin")), "User:CN=alice,O=shop")
        until("a write with a certificate", None, lambda: write(config("alice"), "orders"))
        expect("a write to another topic", "TOPIC_AUTHORIZATION_FAILED", write(config("alice"), "payments"))


with tempfile.TemporaryDirectory() as directory:
    certificates(Path(directory))
    with_sasl(Path(directory))
    with_certificates(Path(directory))
    print("confluent-kafka and kafka-python work with TLS, SASL and ACLs")
