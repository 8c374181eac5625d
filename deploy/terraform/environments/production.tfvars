# Rows in PostgreSQL, backups in another region. variables.tf explains every variable; sluice bench plan gives the sizes.
name   = "sluice-production"
region = "eu-west-1"
zones  = ["eu-west-1a", "eu-west-1b", "eu-west-1c"]
cidr   = "10.41.0.0/16"

client_cidrs = ["0.0.0.0/0"] # all ports want TLS and credentials

instance_type = "m7i.xlarge"
volume        = { gib = 200 }
database      = { instance_class = "db.m7g.xlarge", gib = 400, gib_max = 4000 }
backup        = { region = "eu-central-1" } # billed per GB: NAT gateway and transfer between regions
settings      = { "cluster.init_closed" = "true", "store.retention" = "365d", "wal.latency_budget" = "50ms" }
