package archive

import (
	"errors"
	"net"

	"github.com/sluice-iot/sluice/store/bucket"
)

const (
	adviceKeys   = "correct archive.access_key and archive.secret_key, or the credentials in the environment"
	adviceRegion = "correct archive.region and archive.endpoint"
	adviceHeader = "set the headers that the bucket requires in archive.headers"
)

var advice = map[string]string{
	"AccessDenied":                 "grant these credentials s3:ListBucket, s3:PutObject and s3:AbortMultipartUpload; if a bucket policy requires headers, set them in archive.headers",
	"InvalidAccessKeyId":           adviceKeys,
	"SignatureDoesNotMatch":        adviceKeys,
	"InvalidToken":                 adviceKeys,
	"ExpiredToken":                 adviceKeys,
	"NoSuchBucket":                 "create the bucket, or correct archive.bucket",
	"RequestTimeTooSkewed":         "correct the clock of this node",
	"PermanentRedirect":            adviceRegion,
	"AuthorizationHeaderMalformed": adviceRegion,
	"InvalidRequest":               adviceHeader,
	"InvalidArgument":              adviceHeader,
	"NotImplemented":               "check that the object store supports multipart uploads and the options in archive.headers",
	"QuotaExceeded":                "free some space in the object store",
	"XMinioStorageFull":            "free some space in the object store",
}

// Advice is what an operator can do about an error of a bucket.
func Advice(err error) string {
	var answer *bucket.Error
	if errors.As(err, &answer) {
		if a, ok := advice[answer.Code]; ok {
			return a
		}
		return "see the logs of the object store"
	}
	if n := net.Error(nil); errors.As(err, &n) {
		return "check that this node can reach the object store"
	}
	return "fix this error"
}
