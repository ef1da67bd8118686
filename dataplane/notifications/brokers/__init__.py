"""Publishes event notifications to Kafka, AMQP, NATS and MQTT brokers. Each client library is an optional extra."""
