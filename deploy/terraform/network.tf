resource "aws_vpc" "this" {
  cidr_block           = var.cidr
  enable_dns_hostnames = true
  tags                 = { Name = var.name }
}

resource "aws_internet_gateway" "this" {
  vpc_id = aws_vpc.this.id
}

# The load balancer and the NAT gateways. Nodes believe PROXY headers from here, so nothing else belongs in it.
resource "aws_subnet" "edge" {
  for_each = local.subnets.edge

  vpc_id            = aws_vpc.this.id
  availability_zone = each.key
  cidr_block        = each.value
  tags              = { Name = "${var.name}-edge-${each.key}" }
}

resource "aws_route_table" "edge" {
  vpc_id = aws_vpc.this.id
}

resource "aws_route" "edge" {
  route_table_id         = aws_route_table.edge.id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.this.id
}

resource "aws_route_table_association" "edge" {
  for_each = local.subnets.edge

  subnet_id      = aws_subnet.edge[each.key].id
  route_table_id = aws_route_table.edge.id
}

resource "aws_eip" "nat" {
  for_each = local.subnets.edge

  domain = "vpc"
}

# One in each zone: the loss of a zone must not keep a node elsewhere from booting.
resource "aws_nat_gateway" "this" {
  for_each = local.subnets.edge

  allocation_id = aws_eip.nat[each.key].id
  subnet_id     = aws_subnet.edge[each.key].id
  depends_on    = [aws_internet_gateway.this]
}

resource "aws_subnet" "nodes" {
  for_each = local.subnets.nodes

  vpc_id            = aws_vpc.this.id
  availability_zone = each.key
  cidr_block        = each.value
  tags              = { Name = "${var.name}-nodes-${each.key}" }
}

resource "aws_route_table" "nodes" {
  for_each = local.subnets.nodes

  vpc_id = aws_vpc.this.id
}

resource "aws_route" "nodes" {
  for_each = local.subnets.nodes

  route_table_id         = aws_route_table.nodes[each.key].id
  destination_cidr_block = "0.0.0.0/0"
  nat_gateway_id         = aws_nat_gateway.this[each.key].id
}

resource "aws_route_table_association" "nodes" {
  for_each = local.subnets.nodes

  subnet_id      = aws_subnet.nodes[each.key].id
  route_table_id = aws_route_table.nodes[each.key].id
}

# Buckets of this region are reached without the NAT gateways, which are paid by the byte. A gateway endpoint serves only its
# own region: with backup.region, backups pass a NAT gateway (docs/getting-started/aws.md#cost-of-backups-in-another-region).
resource "aws_vpc_endpoint" "s3" {
  vpc_id          = aws_vpc.this.id
  service_name    = "com.amazonaws.${var.region}.s3"
  route_table_ids = [for table in aws_route_table.nodes : table.id]
}
