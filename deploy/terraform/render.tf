# What each node is, and what its instance is told. Nothing here needs the provider: what only AWS knows comes from
# local.created, for which offline/ has examples.

locals {
  subnets = {
    for tier, first in { edge = 0, nodes = 4, database = 8 } :
    tier => { for i, zone in var.zones : zone => cidrsubnet(var.cidr, 4, first + i) }
  }

  # Zone and address follow from the number alone, so that nodes come and go without a change to the others.
  nodes = {
    for i in range(3 * var.nodes_per_zone) : "n${i}" => {
      zone    = var.zones[i % 3]
      address = cidrhost(local.subnets.nodes[var.zones[i % 3]], 10 + floor(i / 3))
      role    = i == 0 ? "first" : "node"
    }
  }

  # Not the top of the volume, where lost+found is.
  data          = "/var/lib/sluice/data"
  certificate   = { cert = "${local.data}/credentials/node.pem", key = "${local.data}/credentials/node.pem" }
  host          = coalesce(var.dns_name, local.created.balancer)
  backup_region = coalesce(var.backup.region, var.region)
  s3 = {
    for region in distinct([var.region, local.backup_region]) :
    region => coalesce(var.s3_endpoint, "https://s3.${region}.${local.created.domain}")
  }

  tiered   = contains(keys(var.settings), "store.local_retention")
  embedded = var.database == null && var.external_database == null
  archive  = var.archive == null ? local.created.buckets.archive : var.archive.bucket
  stores = {
    archive = yamlencode({ archive = { endpoint = local.s3[var.region], region = var.region, bucket = local.archive } })
    # Nodes with a database accept an archive only with store.local_retention. Without it, they find earlier objects here.
    bucket = yamlencode({
      bucket = { endpoint = local.s3[var.region], region = var.region, name = local.archive, prefix = lookup(var.settings, "archive.prefix", "") }
    })
    # boot.sh adds PGPASSWORD, and PGSSLROOTCERT for RDS.
    database = yamlencode({ store = { database = "postgres://sluice@${local.database}?sslmode=verify-full" } })
  }
  database = (
    var.external_database == null ? "${local.created.database}/telemetry" :
    "${var.external_database.host}:${var.external_database.port}/${var.external_database.name}"
  )
  store = join("", [local.embedded || local.tiered ? local.stores.archive : local.stores.bucket, local.embedded ? "" : local.stores.database])

  coap = var.coap ? yamlencode({ coap = { dtls_listen = "0.0.0.0:5684" } }) : ""

  configs = {
    for id, node in local.nodes : id => join("", [local.store, local.coap, yamlencode({
      node = { id = id, zone = node.zone, data = local.data }
      cluster = {
        listen = "${node.address}:7400"
        gossip = "${node.address}:7401"
        seeds  = [for seed in ["n0", "n1", "n2"] : "${local.nodes[seed].address}:7401"]
        tls    = merge(local.certificate, { ca = "${local.data}/credentials/ca.pem" })
      }
      mqtt = {
        listen     = ""
        advertise  = "${local.host}:8883"
        tls        = merge(local.certificate, { listen = "0.0.0.0:8883" })
        proxy_from = values(local.subnets.edge)
      }
      http = {
        listen    = "0.0.0.0:8080"
        advertise = "${node.address}:8080"
        tls       = local.certificate
        auth      = { anonymous = "none" }
      }
      shared = { listen = "0.0.0.0:443" }
      firmware = {
        url    = "https://${local.host}"
        bucket = { endpoint = local.s3[var.region], region = var.region, name = local.created.buckets.firmware }
      }
      log = { format = "json" }
    })])
  }

  settings = join("", [for key, value in var.settings : "SLUICE_${upper(replace(key, ".", "_"))}='${value}'\n"])

  user_data = {
    for id, node in local.nodes : id => templatefile("${local.created.sources}/instance/user-data.tftpl", {
      script = file("${local.created.sources}/instance/boot.sh")
      files = merge({
        "/etc/sluice/sluice.yaml"            = local.configs[id]
        "/etc/sluice/settings.env"           = local.settings
        "/etc/systemd/system/sluice.service" = replace(file("${local.created.sources}/../sluice.service"), "/(?m)^#.*\n/", "")
        }, node.role != "first" ? {} : {
        "/etc/systemd/system/sluice-backup.service" = templatefile("${local.created.sources}/instance/sluice-backup.service.tftpl", {
          bucket = local.created.buckets.backup, endpoint = local.s3[local.backup_region], region = local.backup_region
          every  = var.backup.every, keep = var.backup.keep, data = local.data
        })
      })
      variables = {
        NODE            = "${id}/${node.zone}=${join(",", distinct([node.address, local.created.balancer, local.host]))}"
        ROLE            = node.role
        REGION          = var.region
        DATA            = local.data
        VOLUME          = local.created.volumes[id]
        RELEASE         = "s3://${local.created.buckets.releases}/${local.created.sha256}"
        RELEASE_SHA256  = local.created.sha256
        CLUSTER_SECRET  = local.created.secrets.cluster
        ACCESS_SECRET   = local.created.secrets.access
        BACKUP_SECRET   = local.created.secrets.backup
        DATABASE        = local.created.database
        DATABASE_SECRET = local.created.database_secret
        DATABASE_CA     = coalesce(try(var.database.ca_url, null), "https://truststore.pki.rds.amazonaws.com/${var.region}/${var.region}-bundle.pem")
        SHARDS          = node.role == "first" && var.initialize ? var.shards : 0
      }
    })
  }
}
