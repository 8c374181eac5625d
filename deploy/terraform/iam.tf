locals {
  arns    = { for name, bucket in aws_s3_bucket.this : name => bucket.arn }
  secrets = local.created.secrets

  archive_use = local.embedded ? "Archive" : "Tier"

  # The key is of use only through these services.
  through = { StringEquals = { "kms:ViaService" = [for service in ["s3", "secretsmanager"] : "${service}.${var.region}.amazonaws.com"] } }

  node_rights = concat([
    { Sid = "Release", Action = ["s3:GetObject"], Resource = ["${local.arns.releases}/*"] },
    { Sid = "Secrets", Action = ["secretsmanager:GetSecretValue"], Resource = [local.secrets.cluster, local.secrets.access] },
    { Sid = "Firmware", Action = ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload", "s3:DeleteObject"], Resource = ["${local.arns.firmware}/*"] },
    { Sid = "Key", Action = ["kms:Decrypt", "kms:GenerateDataKey"], Resource = [aws_kms_key.this.arn], Condition = local.through },
    # A shell by Session Manager, in place of SSH. Amazon's policy for it would also allow reading all parameters.
    {
      Sid      = "Shell"
      Action   = ["ssm:UpdateInstanceInformation", "ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel", "ssmmessages:OpenControlChannel", "ssmmessages:OpenDataChannel"]
      Resource = ["*"]
    },
    # Tiered objects stay in use after store.local_retention is removed, so these rights do not depend on it.
    { Sid = "${local.archive_use}List", Action = ["s3:ListBucket"], Resource = [local.archive_arn] },
    { Sid = "${local.archive_use}Write", Action = ["s3:PutObject", "s3:AbortMultipartUpload"], Resource = ["${local.archive_arn}/*"] },
    { Sid = "Tier", Action = ["s3:GetObject", "s3:DeleteObject"], Resource = ["${local.archive_arn}/*"] },
    ], var.archive == null ? [] : [
    { Sid = "TierKey", Action = ["kms:Decrypt", "kms:GenerateDataKey"], Resource = [local.archive_key], Condition = local.through },
  ])

  first_rights = concat([
    { Sid = "MakeSecrets", Action = ["secretsmanager:PutSecretValue"], Resource = values(local.secrets) },
    { Sid = "BackupKey", Action = ["secretsmanager:GetSecretValue"], Resource = [local.secrets.backup] },
    { Sid = "BackupList", Action = ["s3:ListBucket"], Resource = [local.arns.backup] },
    { Sid = "Backup", Action = ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload", "s3:DeleteObject"], Resource = ["${local.arns.backup}/*"] },
    ], var.database == null ? [] : [
    { Sid = "DatabaseMaster", Action = ["secretsmanager:GetSecretValue"], Resource = [local.created.database_secret] },
  ])

  roles  = toset(["first", "node"])
  rights = { node = local.node_rights, first = concat(local.node_rights, local.first_rights) }
}

resource "aws_iam_role" "this" {
  for_each = local.roles

  name_prefix = "${var.name}-${each.key}-" # IAM has no regions, and a standby may have the same name
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "this" {
  for_each = local.roles

  name = "sluice"
  role = aws_iam_role.this[each.key].id
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [for statement in local.rights[each.key] : merge(statement, { Effect = "Allow" })]
  })
}

resource "aws_iam_instance_profile" "this" {
  for_each = local.roles

  name = aws_iam_role.this[each.key].name
  role = aws_iam_role.this[each.key].name
}
