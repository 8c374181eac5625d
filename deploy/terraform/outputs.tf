output "balancer" {
  description = "Host name of the load balancer: MQTT on 8883; MQTT, WebSocket and the API on 443."
  value       = aws_lb.this.dns_name
}

output "nodes" {
  description = "The nodes. A node is stale if its instance has an outdated release, image or configuration."
  value = {
    for id, node in local.nodes : id => merge(node, {
      instance  = aws_instance.node[id].id
      interface = aws_instance.node[id].primary_network_interface_id
      volume    = aws_ebs_volume.data[id].id
      stale     = try(aws_instance.node[id].tags["Revision"], "") != local.revisions[id]
    })
  }
}

output "secrets" {
  description = "ARNs of the secrets in Secrets Manager."
  value       = local.created.secrets
}

output "buckets" {
  description = "Names of the buckets."
  value       = merge(local.created.buckets, { archive = local.archive })
}

output "replica" {
  description = "The variable archive of a cluster that is restored in backup.region."
  value       = one([for key in aws_kms_key.replica : { bucket = local.created.buckets.replica, kms_key = key.arn }])
}

output "database" {
  description = "host:port of RDS; empty without it."
  value       = local.created.database
}

output "vpc" {
  description = "Id of the VPC, for peering."
  value       = aws_vpc.this.id
}
