# With a tier, the archive has the only copy of old readings, and backups only refer to it. It is therefore replicated to the
# region of the backups. This does not depend on store.local_retention, because the objects outlive that setting.

locals {
  replicas    = local.backup_region == var.region ? 0 : 1
  archive_arn = var.archive == null ? local.arns.archive : "arn:${data.aws_partition.this.partition}:s3:::${var.archive.bucket}"
  archive_key = var.archive == null ? aws_kms_key.this.arn : var.archive.kms_key
}

# deploy.sh refuses to replace this, so that no change points a running cluster away from its readings.
resource "terraform_data" "location_of_readings" {
  triggers_replace = [local.archive, var.external_database != null]
}

resource "aws_kms_key" "replica" {
  count = local.replicas

  region                  = local.backup_region
  description             = "Replica of the archive of ${var.name}"
  enable_key_rotation     = true
  deletion_window_in_days = 30
}

resource "aws_iam_role" "replication" {
  count = local.replicas

  name_prefix = "${var.name}-replica-"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "s3.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "replication" {
  count = local.replicas

  name = "replication"
  role = aws_iam_role.replication[0].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [for statement in [
      { Action = ["s3:GetReplicationConfiguration", "s3:ListBucket"], Resource = [local.archive_arn] },
      { Action = ["s3:GetObjectVersionForReplication", "s3:GetObjectVersionAcl", "s3:GetObjectVersionTagging"], Resource = ["${local.archive_arn}/*"] },
      { Action = ["s3:ReplicateObject", "s3:ReplicateDelete", "s3:ReplicateTags"], Resource = ["${local.arns.replica}/*"] },
      { Action = ["kms:Decrypt"], Resource = [local.archive_key] },
      { Action = ["kms:Encrypt", "kms:Decrypt", "kms:GenerateDataKey"], Resource = [aws_kms_key.replica[0].arn] },
    ] : merge(statement, { Effect = "Allow" })]
  })
}

resource "aws_s3_bucket_replication_configuration" "archive" {
  count = local.replicas

  bucket = local.archive
  role   = aws_iam_role.replication[0].arn
  rule {
    id     = "archive"
    status = "Enabled"
    filter {}
    # Deleted devices and expired readings must leave the replica too.
    delete_marker_replication {
      status = "Enabled"
    }
    source_selection_criteria {
      sse_kms_encrypted_objects {
        status = "Enabled"
      }
    }
    destination {
      bucket = local.arns.replica
      encryption_configuration {
        replica_kms_key_id = aws_kms_key.replica[0].arn
      }
    }
  }
  depends_on = [aws_s3_bucket_versioning.this, aws_iam_role_policy.replication]
}
