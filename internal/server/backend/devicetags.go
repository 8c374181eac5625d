package backend

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// DeviceTags implements api.DeviceTags.
func (b *Backend) DeviceTags(ctx context.Context) ([]string, error) {
	return devicetag.Parse(b.Documents.Texts(ctx, devicetag.Kind)[devicetag.Kind]), nil
}

// SetDeviceTags implements api.DeviceTags.
func (b *Backend) SetDeviceTags(ctx context.Context, tags []string) error {
	text, err := devicetag.Format(tags)
	if err != nil {
		return kindError{err, v1.ErrInvalid}
	}
	b.Documents.Texts(ctx, devicetag.Kind) // catches up, so that the change is compared with the latest version
	return b.changeDocument(ctx, devicetag.Kind, devicetag.Kind, replace(text))
}
