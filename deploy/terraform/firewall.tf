locals {
  # Who may talk to whom: each is a rule out of one security group and a rule into another.
  paths = merge(
    { for name, port in local.listeners : name => { from = "balancer", to = "nodes", protocol = "tcp", port = port } },
    { for name, path in {
      coap        = { from = "balancer", to = "nodes", protocol = "udp", port = local.coap_port }
      coap-health = { from = "balancer", to = "nodes", protocol = "tcp", port = 8080 }
    } : name => path if var.coap },
    {
      cluster    = { from = "nodes", to = "nodes", protocol = "tcp", port = 7400 }
      gossip-tcp = { from = "nodes", to = "nodes", protocol = "tcp", port = 7401 }
      gossip-udp = { from = "nodes", to = "nodes", protocol = "udp", port = 7401 }
      postgresql = { from = "nodes", to = "database", protocol = "tcp", port = 5432 }
    },
  )

  entrances = {
    for door in concat(
      setproduct(["balancer"], concat(values(local.listeners), var.coap ? [local.coap_port] : []), distinct(var.client_cidrs)),
      [for cidr in distinct(var.monitoring_cidrs) : ["nodes", 8080, cidr]],
      [for cidr in distinct(var.monitoring_cidrs) : ["database", 5432, cidr]],
    ) : join(" ", door) => { to = door[0], port = door[1], cidr = door[2] }
  }
}

resource "aws_security_group" "this" {
  for_each = toset(["balancer", "nodes", "database"])

  name   = "${var.name}-${each.key}"
  vpc_id = aws_vpc.this.id
}

resource "aws_vpc_security_group_egress_rule" "this" {
  for_each = local.paths

  security_group_id            = aws_security_group.this[each.value.from].id
  referenced_security_group_id = aws_security_group.this[each.value.to].id
  ip_protocol                  = each.value.protocol
  from_port                    = each.value.port
  to_port                      = each.value.port
}

resource "aws_vpc_security_group_ingress_rule" "this" {
  for_each = local.paths

  security_group_id            = aws_security_group.this[each.value.to].id
  referenced_security_group_id = aws_security_group.this[each.value.from].id
  ip_protocol                  = each.value.protocol
  from_port                    = each.value.port
  to_port                      = each.value.port
}

resource "aws_vpc_security_group_ingress_rule" "outside" {
  for_each = local.entrances

  security_group_id = aws_security_group.this[each.value.to].id
  cidr_ipv4         = each.value.cidr
  ip_protocol       = each.value.port == local.coap_port ? "udp" : "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_vpc_security_group_egress_rule" "https" {
  description       = "AWS, webhooks, identity providers"
  security_group_id = aws_security_group.this["nodes"].id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

resource "aws_vpc_security_group_egress_rule" "external_database" {
  for_each = toset(var.external_database == null ? [] : var.external_database.cidrs)

  security_group_id = aws_security_group.this["nodes"].id
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = var.external_database.port
  to_port           = var.external_database.port
}
