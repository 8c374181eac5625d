locals {
  # 443 is MQTT, WebSocket and the API on one port.
  listeners = { mqtt = 8883, shared = 443 }
}

resource "aws_lb" "this" {
  name               = var.name
  load_balancer_type = "network"
  internal           = !var.public
  subnets            = [for subnet in aws_subnet.edge : subnet.id]
  security_groups    = [aws_security_group.this["balancer"].id]
  # A device that keeps the address of one zone is served while the nodes there are away.
  enable_cross_zone_load_balancing = true
  enable_deletion_protection       = var.protect
  # Client addresses are not preserved, so each address of the balancer has about 55,000 ports towards each node.
  secondary_ips_auto_assigned_per_subnet = var.balancer_addresses - 1
  depends_on                             = [aws_internet_gateway.this]
}

resource "aws_lb_target_group" "this" {
  for_each = local.listeners

  name        = "${var.name}-${each.key}"
  vpc_id      = aws_vpc.this.id
  target_type = "ip" # a node keeps its address when its instance is replaced
  protocol    = "TCP"
  port        = each.value
  # The header names the client. With preserved addresses, devices behind one NAT would collide across zones.
  proxy_protocol_v2    = true
  preserve_client_ip   = false
  deregistration_delay = 30

  # Checks have the PROXY header too, which 443 takes and 8080 does not.
  health_check {
    protocol            = "HTTPS"
    port                = local.listeners.shared
    path                = "/readyz?scope=node"
    matcher             = "200"
    interval            = 5
    timeout             = 4
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

# TCP, not TLS: the nodes end TLS, so they see the certificates of devices.
resource "aws_lb_listener" "this" {
  for_each = local.listeners

  load_balancer_arn = aws_lb.this.arn
  protocol          = "TCP"
  port              = each.value
  # One and a half times the longest keep-alive of AWS IoT Core. The default of 350 s drops such devices without a word.
  tcp_idle_timeout_seconds = 1800

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.this[each.key].arn
  }
}

resource "aws_lb_target_group_attachment" "this" {
  for_each = { for pair in setproduct(keys(local.listeners), keys(local.nodes)) : join(" ", pair) => pair }

  target_group_arn = aws_lb_target_group.this[each.value[0]].arn
  target_id        = local.nodes[each.value[1]].address
  port             = local.listeners[each.value[0]]
  depends_on       = [aws_subnet.nodes]
}
