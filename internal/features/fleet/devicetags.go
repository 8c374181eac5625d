package fleet

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// DeviceTags returns the tags from which messages take their device id.
func (b *Service) DeviceTags(ctx context.Context) ([]string, error) {
	return devicetag.Parse(b.Documents.Texts(ctx, devicetag.Kind)[devicetag.Kind]), nil
}

// SetDeviceTags replaces the tags, and waits until all reachable nodes use them. It returns ErrInvalid for an invalid
// tag.
func (b *Service) SetDeviceTags(ctx context.Context, tags []string) error {
	text, err := devicetag.Format(tags)
	if err != nil {
		return coordinator.WithKind(err, v1.ErrInvalid)
	}
	b.Documents.Texts(ctx, devicetag.Kind) // catches up, so that the change is compared with the latest version
	return b.ChangeDocument(ctx, devicetag.Kind, devicetag.Kind, coordinator.ReplaceWith(text))
}
