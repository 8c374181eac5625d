locals {
  buckets = merge(
    { archive = var.region, firmware = var.region, releases = var.region, backup = local.backup_region },
    local.replicas == 0 ? {} : { replica = local.backup_region },
  )
}

resource "aws_s3_bucket" "this" {
  for_each = local.buckets

  region        = each.value
  bucket_prefix = "${var.name}-${each.key}-"
  force_destroy = !var.protect
}

resource "aws_s3_bucket_public_access_block" "this" {
  for_each = local.buckets

  region                  = each.value
  bucket                  = aws_s3_bucket.this[each.key].id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

# No node may delete a version, so what one overwrites or deletes can be had back.
resource "aws_s3_bucket_versioning" "this" {
  for_each = local.buckets

  region = each.value
  bucket = aws_s3_bucket.this[each.key].id
  versioning_configuration {
    status = "Enabled"
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "this" {
  for_each = local.buckets

  region = each.value
  bucket = aws_s3_bucket.this[each.key].id
  rule {
    id     = "leftovers"
    status = "Enabled"
    filter {}
    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
    noncurrent_version_expiration {
      noncurrent_days = 14
    }
    expiration {
      expired_object_delete_marker = true
    }
  }
}

# Backups come encrypted, and must stay readable without this cluster's KMS key.
resource "aws_s3_bucket_server_side_encryption_configuration" "this" {
  for_each = local.buckets

  region = each.value
  bucket = aws_s3_bucket.this[each.key].id
  rule {
    bucket_key_enabled = each.key != "backup"
    apply_server_side_encryption_by_default {
      sse_algorithm     = each.key == "backup" ? "AES256" : "aws:kms"
      kms_master_key_id = each.key == "backup" ? null : each.key == "replica" ? aws_kms_key.replica[0].arn : aws_kms_key.this.arn
    }
  }
}

resource "aws_s3_bucket_policy" "this" {
  for_each = local.buckets

  region = each.value
  bucket = aws_s3_bucket.this[each.key].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid       = "OnlyTLS"
      Effect    = "Deny"
      Principal = "*"
      Action    = "s3:*"
      Resource  = [aws_s3_bucket.this[each.key].arn, "${aws_s3_bucket.this[each.key].arn}/*"]
      Condition = { Bool = { "aws:SecureTransport" = "false" } }
    }]
  })
  depends_on = [aws_s3_bucket_public_access_block.this]
}

resource "aws_s3_object" "release" {
  bucket = aws_s3_bucket.this["releases"].id
  key    = local.created.sha256
  source = var.binary

  lifecycle {
    ignore_changes = [source] # the key says what it is, wherever the file was
  }
  depends_on = [aws_s3_bucket_server_side_encryption_configuration.this, aws_s3_bucket_versioning.this]
}
