#!/usr/bin/env bash
# With mqtt.tls.ignore_password, a valid certificate logs in beside a leftover user name and password.
export SLUICE_MQTT_TLS_IGNORE_PASSWORD=true
exec bash "$INPUTS/remaining/02-certificate-with-leftover-password.sh" "$@"
