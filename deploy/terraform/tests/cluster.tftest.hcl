# Few runs with many assertions: each run starts the provider.
mock_provider "aws" {
  mock_data "aws_partition" { defaults = { dns_suffix = "amazonaws.com", partition = "aws" } }
  mock_resource "aws_iam_role" { defaults = { arn = "arn:aws:iam::111111111111:role/t" } }
  mock_data "aws_ec2_instance_type" { defaults = { supported_architectures = ["x86_64"], hypervisor = "nitro" } }
  mock_resource "aws_kms_key" { defaults = { arn = "arn:aws:kms:eu-west-1:111111111111:key/00000000-0000-0000-0000-000000000000" } }
  mock_resource "aws_lb" { defaults = { arn = "arn:aws:elasticloadbalancing:eu-west-1:111111111111:loadbalancer/net/t/0" } }
  mock_resource "aws_lb_target_group" { defaults = { arn = "arn:aws:elasticloadbalancing:eu-west-1:111111111111:targetgroup/t/0" } }
  mock_resource "aws_db_instance" {
    defaults = { endpoint = "db.example:5432", master_user_secret = [{ secret_arn = "master", kms_key_id = "", secret_status = "" }] }
  }
}

variables {
  name         = "test"
  region       = "eu-west-1"
  zones        = ["eu-west-1a", "eu-west-1b", "eu-west-1c"]
  client_cidrs = ["203.0.113.0/24"]
  ami          = "ami-1"
  binary       = "versions.tf"
  database     = {}
}

run "new_cluster" {
  assert {
    condition = alltrue([
      for i, zone in var.zones :
      aws_ebs_volume.data["n${i}"].availability_zone == zone && aws_instance.node["n${i}"].subnet_id == aws_subnet.nodes[zone].id
    ])
    error_message = "Each zone must have a node with its volume."
  }
  assert {
    condition     = (aws_lb.this.secondary_ips_auto_assigned_per_subnet + 1) * (length(var.zones) - 1) * 55000 * 0.9 >= 500000
    error_message = "Without one zone, the load balancer must have ports for the most connections that sluice bench plan gives a node."
  }
  assert {
    condition     = alltrue([for listener in aws_lb_listener.this : listener.protocol == "TCP"])
    error_message = "TLS must pass through the load balancer."
  }
  assert {
    condition = alltrue(concat(
      [for listener in aws_lb_listener.this : strcontains(file("deploy.sh"), "TcpEstablishedTimeout=${listener.tcp_idle_timeout_seconds} ")],
      [for id, node in output.nodes : node.interface == aws_instance.node[id].primary_network_interface_id],
    ))
    error_message = "deploy.sh must give the interface of each node the idle timeout of the listeners."
  }
  assert {
    condition = alltrue(concat(
      [for volume in aws_ebs_volume.data : volume.encrypted && volume.kms_key_id == aws_kms_key.this.arn],
      [for node in aws_instance.node : node.root_block_device[0].kms_key_id == aws_kms_key.this.arn],
      [for secret in aws_secretsmanager_secret.this : secret.kms_key_id == aws_kms_key.this.arn],
      [aws_db_instance.this[0].kms_key_id == aws_kms_key.this.arn],
    ))
    error_message = "Disks, secrets and database must be under the cluster's key."
  }
  assert {
    condition     = aws_db_instance.this[0].multi_az && aws_db_instance.this[0].deletion_protection && aws_db_instance.this[0].password == null
    error_message = "The database must have a standby and protection, and no password in the state."
  }
  assert {
    condition     = toset(keys(aws_vpc_security_group_ingress_rule.outside)) == toset(["balancer 443 203.0.113.0/24", "balancer 8883 203.0.113.0/24"])
    error_message = "Only the load balancer may be open, and only to client_cidrs."
  }

  assert {
    condition     = yamldecode(local.configs["n0"]).bucket.name == aws_s3_bucket.this["archive"].bucket
    error_message = "Without store.local_retention, nodes must still know the bucket of an earlier tier."
  }

  # Every right of both roles. The drill shows that the product needs no other, and each of them except those of the tier.
  assert {
    condition = {
      for role, policy in aws_iam_role_policy.this : role => toset(flatten([
        for s in jsondecode(policy.policy).Statement : [
          for pair in setproduct(s.Action, s.Resource) : "${pair[0]} ${lookup(merge(
            { for name, bucket in aws_s3_bucket.this : bucket.arn => name },
            { for name, bucket in aws_s3_bucket.this : "${bucket.arn}/*" => "${name}/*" },
            { for name, secret in aws_secretsmanager_secret.this : secret.arn => name },
            { (aws_kms_key.this.arn) = join(" ", try(s.Condition.StringEquals["kms:ViaService"], [])) },
          ), pair[1], pair[1])}"
        ]
      ]))
      } == {
      for role in ["first", "node"] : role => toset(concat([
        "s3:GetObject releases/*",
        "s3:ListBucket archive", "s3:GetObject archive/*", "s3:PutObject archive/*", "s3:AbortMultipartUpload archive/*", "s3:DeleteObject archive/*",
        "s3:GetObject firmware/*", "s3:PutObject firmware/*", "s3:AbortMultipartUpload firmware/*", "s3:DeleteObject firmware/*",
        "secretsmanager:GetSecretValue cluster", "secretsmanager:GetSecretValue access",
        "kms:Decrypt s3.eu-west-1.amazonaws.com secretsmanager.eu-west-1.amazonaws.com",
        "kms:GenerateDataKey s3.eu-west-1.amazonaws.com secretsmanager.eu-west-1.amazonaws.com",
        "ssm:UpdateInstanceInformation *", "ssmmessages:CreateControlChannel *", "ssmmessages:CreateDataChannel *",
        "ssmmessages:OpenControlChannel *", "ssmmessages:OpenDataChannel *",
        ], role == "node" ? [] : [
        "secretsmanager:PutSecretValue cluster", "secretsmanager:PutSecretValue access", "secretsmanager:PutSecretValue backup",
        "secretsmanager:GetSecretValue backup", "secretsmanager:GetSecretValue master",
        "s3:ListBucket backup", "s3:GetObject backup/*", "s3:PutObject backup/*", "s3:AbortMultipartUpload backup/*", "s3:DeleteObject backup/*",
      ]))
    }
    error_message = "The rights of the roles have changed."
  }
}

run "changes_touch_no_running_instance" {
  command = plan

  variables {
    binary         = "outputs.tf"
    ami            = "ami-2"
    instance_type  = "m7i.2xlarge"
    settings       = { "store.retention" = "90d", "store.local_retention" = "3d" }
    nodes_per_zone = 2
  }

  assert {
    condition = toset(flatten([
      for s in jsondecode(aws_iam_role_policy.this["node"].policy).Statement : s.Action if startswith(s.Resource[0], aws_s3_bucket.this["archive"].arn)
    ])) == toset(["s3:ListBucket", "s3:PutObject", "s3:AbortMultipartUpload", "s3:GetObject", "s3:DeleteObject"])
    error_message = "With a tier, nodes must be able to read, write and delete the archive."
  }
  assert {
    condition = alltrue([
      for id, before in run.new_cluster.nodes :
      aws_instance.node[id].ami == "ami-1" && aws_instance.node[id].instance_type == "m7i.large" &&
      !strcontains(aws_instance.node[id].user_data, "90d") && aws_instance.node[id].private_ip == before.address
    ])
    error_message = "An instance that runs would be changed."
  }
  assert {
    condition     = alltrue([for id, before in run.new_cluster.nodes : !before.stale && output.nodes[id].stale])
    error_message = "The nodes must be called stale, so that deploy.sh replaces them."
  }
}

run "coap" {
  command = plan

  variables {
    coap = true
  }

  assert {
    condition = (
      aws_lb_listener.coap[0].protocol == "UDP" && length(aws_lb_target_group_attachment.coap) == length(local.nodes) &&
      toset([for rule in aws_vpc_security_group_ingress_rule.outside : rule.from_port if rule.ip_protocol == "udp"]) == toset([5684]) &&
      yamldecode(local.configs["n0"]).coap.dtls_listen == "0.0.0.0:5684"
    )
    error_message = "DTLS must reach every node, and be the only UDP port for clients."
  }
}

run "restored_with_timescaledb" {
  state_key = "restored"

  variables {
    database          = null
    external_database = { host = "tsdb.example.net", port = 30133, cidrs = ["10.50.0.0/24"] }
    archive           = { bucket = "lost-replica", kms_key = "arn:aws:kms:eu-west-1:111111111111:key/lost" }
    backup            = { region = "eu-north-1" }
    settings          = { "store.local_retention" = "3d" }
  }
  override_resource {
    target = aws_s3_bucket.this["replica"]
    values = { arn = "arn:aws:s3:::new-replica" }
  }
  override_resource {
    target = aws_kms_key.replica
    values = { arn = "arn:aws:kms:eu-north-1:111111111111:key/new" }
  }

  assert {
    condition = yamldecode(local.configs["n0"]).archive.bucket == "lost-replica" && toset(flatten([
      for s in jsondecode(aws_iam_role_policy.this["node"].policy).Statement : s.Resource if startswith(s.Sid, "Tier")
    ])) == toset(["arn:aws:s3:::lost-replica", "arn:aws:s3:::lost-replica/*", var.archive.kms_key])
    error_message = "A restored cluster must use the given bucket and its key."
  }
  assert {
    condition = alltrue([
      aws_s3_bucket.this["replica"].region == "eu-north-1",
      aws_kms_key.replica[0].region == "eu-north-1",
      aws_s3_bucket_replication_configuration.archive[0].bucket == "lost-replica",
      aws_s3_bucket_replication_configuration.archive[0].rule[0].destination[0].bucket == "arn:aws:s3:::new-replica",
      aws_s3_bucket_replication_configuration.archive[0].rule[0].destination[0].encryption_configuration[0].replica_kms_key_id == output.replica.kms_key,
      output.replica.kms_key != aws_kms_key.this.arn,
    ])
    error_message = "The tier must be replicated to the region of the backups, under a key of that region."
  }
  assert {
    condition = alltrue([
      length(aws_db_instance.this) == 0,
      yamldecode(local.configs["n0"]).store.database == "postgres://sluice@tsdb.example.net:30133/telemetry?sslmode=verify-full",
      aws_vpc_security_group_egress_rule.external_database["10.50.0.0/24"].to_port == 30133,
    ])
    error_message = "Nodes must use and reach the external database."
  }
}
