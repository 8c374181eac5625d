# The fleet of the tests has no credentials.
x-open: &open
  environment: {SLUICE_CLUSTER_INIT_CLOSED: "false", SLUICE_HTTP_AUTH_ANONYMOUS: admin}

services: {n0: *open, n1: *open, n2: *open}
