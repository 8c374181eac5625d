// Package shadows keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/shadows].
package shadows

import (
	"github.com/sluice-iot/sluice/awsiot"
	"github.com/sluice-iot/sluice/device/shadow"
	"github.com/sluice-iot/sluice/shadows"
)

// Serve calls [shadows.Serve].
func Serve(aws *awsiot.Service, arg *shadow.Service) { shadows.Serve(aws, arg) }
