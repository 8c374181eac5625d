locals {
  coap_port = 5684
}

resource "aws_lb_target_group" "coap" {
  count = var.coap ? 1 : 0

  name                   = "${var.name}-coap"
  vpc_id                 = aws_vpc.this.id
  target_type            = "ip"
  protocol               = "UDP"
  port                   = local.coap_port
  deregistration_delay   = 30
  connection_termination = true

  # A DTLS session exists on one node, and must survive a new source port.
  stickiness {
    type = "source_ip"
  }

  # These checks have no PROXY header, which 443 requires.
  health_check {
    protocol            = "HTTPS"
    port                = 8080
    path                = "/readyz?scope=node"
    matcher             = "200"
    interval            = 5
    timeout             = 4
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

resource "aws_lb_listener" "coap" {
  count = var.coap ? 1 : 0

  load_balancer_arn = aws_lb.this.arn
  protocol          = "UDP"
  port              = local.coap_port

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.coap[0].arn
  }
}

resource "aws_lb_target_group_attachment" "coap" {
  for_each = { for id, node in local.nodes : id => node if var.coap }

  target_group_arn = aws_lb_target_group.coap[0].arn
  target_id        = each.value.address
  port             = local.coap_port
  depends_on       = [aws_subnet.nodes]
}
