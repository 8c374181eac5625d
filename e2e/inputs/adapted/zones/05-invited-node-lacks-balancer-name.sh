#!/usr/bin/env bash
# A node that joins by invitation serves the devices that connect to the cluster's endpoint.
# shellcheck source=/dev/null
. "$INPUTS/zones/lib.sh"
zones 1 1
setting git/endpoint.yaml endpoint default "{host: $BALANCER}"
must apply -f git
balancer 0
sleep 2
is 0 failures 4 || broken "devices fail before the change"
host 1
invite 1
ready 1
sleep 8
die balancer
balancer 0 1
sleep 6
failed=$(failures 10)
((failed == 0)) || wrong "$failed of 10 devices fail"
# The new node must also pass by itself, or the balancer could merely have avoided it.
die balancer
balancer 1
sleep 6
failed=$(failures 4)
((failed == 0)) || wrong "$failed of 4 devices fail on the new node"
right "the new node serves the address that the devices use"
