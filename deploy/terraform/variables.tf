variable "name" {
  description = "Cluster name, used as the prefix of resource names."
  type        = string

  validation {
    condition     = can(regex("^[a-z](-?[a-z0-9])+$", var.name)) && length(var.name) <= 24
    error_message = "name is 2 to 24 lower-case letters, digits and single hyphens, and begins with a letter: AWS allows no more for buckets and load balancers."
  }
}

variable "region" {
  description = "AWS region."
  type        = string
}

variable "account" {
  description = "Expected AWS account ID. If set, credentials for other accounts are rejected."
  type        = string
  default     = null
}

variable "zones" {
  description = "Three availability zones. Their order is fixed once the cluster exists."
  type        = list(string)

  validation {
    condition     = length(var.zones) == 3 && length(distinct(var.zones)) == 3
    error_message = "zones must be three different availability zones: with fewer, the loss of one stops the cluster."
  }
  validation {
    condition     = alltrue([for zone in var.zones : startswith(zone, var.region)])
    error_message = "zones must be in the region: ${var.region}a, ${var.region}b and ${var.region}c for example."
  }
}

variable "cidr" {
  description = "CIDR block of the new VPC."
  type        = string
  default     = "10.40.0.0/16"

  validation {
    condition     = can(regex("^[0-9.]+/(1[6-9]|20)$", var.cidr)) && try(cidrsubnet(var.cidr, 0, 0) == var.cidr, false)
    error_message = "cidr is an IPv4 network of /16 to /20, such as 10.40.0.0/16."
  }
}

variable "public" {
  description = "Whether the load balancer is internet-facing."
  type        = bool
  default     = true
}

variable "client_cidrs" {
  description = "Networks allowed to reach the load balancer. Include devices, users and the deploying machine."
  type        = list(string)

  validation {
    condition     = length(var.client_cidrs) > 0 && alltrue([for cidr in var.client_cidrs : can(cidrnetmask(cidr))])
    error_message = "client_cidrs lists at least one IPv4 network, such as 203.0.113.7/32; 0.0.0.0/0 is everybody."
  }
}

variable "monitoring_cidrs" {
  description = "Networks allowed to reach the database and port 8080 (/metrics) of each node."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for cidr in var.monitoring_cidrs : can(cidrnetmask(cidr))])
    error_message = "monitoring_cidrs lists IPv4 networks, such as 10.50.0.0/24."
  }
}

variable "dns_name" {
  description = "Custom host name of the load balancer, added to the certificates. You must create the DNS record."
  type        = string
  default     = null

  validation {
    condition     = var.dns_name == null || can(regex("^[a-z0-9-]+(\\.[a-z0-9-]+)+$", var.dns_name))
    error_message = "dns_name is a host name in lower case, without scheme and port, such as mqtt.example.net."
  }
}

variable "nodes_per_zone" {
  description = "Nodes in each of the three zones."
  type        = number
  default     = 1

  validation {
    condition     = contains(range(1, 101), var.nodes_per_zone)
    error_message = "nodes_per_zone is a whole number from 1 to 100."
  }
}

variable "balancer_addresses" {
  description = "Private addresses of the load balancer per zone. With 6, two zones carry 660,000 connections to each node. AWS cannot lower it."
  type        = number
  default     = 6

  validation {
    condition     = contains(range(1, 9), var.balancer_addresses)
    error_message = "balancer_addresses must be a whole number from 1 to 8: sluice bench plan shows how many a fleet needs."
  }
}

variable "shards" {
  description = "Initial number of shards."
  type        = number
  default     = 64

  validation {
    condition     = var.shards >= 1 && var.shards <= 4096 && floor(var.shards) == var.shards
    error_message = "shards is a whole number from 1 to 4096."
  }
}

variable "initialize" {
  description = "Whether the first node creates the cluster. false leaves the nodes empty, for a restore."
  type        = bool
  default     = true
}

variable "instance_type" {
  description = "Nitro-based EC2 instance type."
  type        = string
  default     = "m7i.large"
}

variable "ami" {
  description = "Amazon Linux 2023 AMI. Defaults to the latest."
  type        = string
  default     = null
}

variable "volume" {
  description = "The gp3 data volume of each node. It can grow, and cannot shrink."
  type = object({
    gib            = optional(number, 100)
    iops           = optional(number, 3000)
    mib_per_second = optional(number, 125)
  })
  default = {}

  validation {
    condition     = var.volume.gib >= 2
    error_message = "volume.gib is at least 2: the log alone begins with 256 MiB."
  }
}

variable "database" {
  description = "Multi-AZ RDS for PostgreSQL. null selects the embedded store with an S3 archive."
  type = object({
    instance_class = optional(string, "db.m7g.large")
    version        = optional(string, "17")
    gib            = optional(number, 100)
    gib_max        = optional(number, 1000)
    backup_days    = optional(number, 14)
    ca_url         = optional(string) # by default the region's bundle in Amazon's trust store
  })
  default = null
}

variable "external_database" {
  description = "A TimescaleDB or PostgreSQL that this module does not create, and the networks that contain it."
  type = object({
    host  = string
    port  = optional(number, 5432)
    name  = optional(string, "telemetry")
    cidrs = list(string)
  })
  default = null

  validation {
    condition     = var.external_database == null || var.database == null
    error_message = "external_database replaces database: set only one of them."
  }
  validation {
    condition     = var.external_database == null || can(regex("^[a-z0-9.-]+$", var.external_database.host))
    error_message = "external_database.host is a host name without user, password or port."
  }
  validation {
    condition     = var.external_database == null || can([for cidr in var.external_database.cidrs : cidrnetmask(cidr)][0])
    error_message = "external_database.cidrs lists at least one IPv4 network, such as 10.50.0.0/24."
  }
}

variable "archive" {
  description = "For a restored cluster: the existing bucket in this region that has the tier, and the ARN of its KMS key."
  type        = object({ bucket = string, kms_key = string })
  default     = null

  validation {
    condition     = var.archive == null || can(regex("^arn:[a-z-]+:kms:${var.region}:[0-9]+:key/", var.archive.kms_key))
    error_message = "archive.kms_key is the ARN of a key in ${var.region}: deploy the restored cluster in the region of the bucket."
  }
}

variable "backup" {
  description = "Backup interval, retention and bucket region. Another region also gets a replica of the archive."
  type = object({
    every  = optional(string, "1m")
    keep   = optional(string, "30d")
    region = optional(string) # by default that of the cluster
  })
  default = {}

  validation {
    condition     = can(regex("^[1-9][0-9]*[smh]$", var.backup.every)) && can(regex("^[1-9][0-9]*[hd]$", var.backup.keep))
    error_message = "backup.every is written as 30s, 5m or 1h, and backup.keep as 48h or 30d."
  }
}

variable "settings" {
  description = "Additional node configuration, by dotted key. Lists are comma-separated."
  type        = map(string)
  default     = {}

  validation {
    condition     = alltrue([for key, value in var.settings : can(regex("^[a-z0-9_.]+$", key)) && can(regex("^[^'\r\n]*$", value))])
    error_message = "settings are written as \"store.retention\" = \"90d\"; a value has one line and no single quote."
  }
  validation {
    condition     = !anytrue([for key in keys(var.settings) : can(regex("(secret|secret_key|access_key|_token|encryption.key|store.database)$", key))])
    error_message = "settings has a secret, which user data and state would show: put it into the cluster's secret in Secrets Manager (docs/getting-started/aws.md)."
  }
  validation {
    condition = !anytrue([
      for key in keys(var.settings) :
      can(regex("^node.|^cluster.(listen|gossip|seeds|credentials|tls)|^(mqtt.tls|http|shared).listen$|advertise$|proxy_from$", key))
    ])
    error_message = "settings changes the identity or an address of the nodes, which volumes and load balancer rely on: leave that key out."
  }
}

variable "coap" {
  description = "Serve CoAP over DTLS on UDP port 5684."
  type        = bool
  default     = false
}

variable "protect" {
  description = "Enable deletion protection, and take final snapshots of deleted volumes and databases."
  type        = bool
  default     = true
}

variable "s3_endpoint" {
  description = "Custom S3 endpoint for the nodes, such as a FIPS endpoint."
  type        = string
  default     = null
}

variable "tags" {
  description = "Tags applied to all resources."
  type        = map(string)
  default     = {}
}
