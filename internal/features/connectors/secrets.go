package connectors

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// HasSecrets reports whether the document of a connector has any of the fields that the API never returns.
func HasSecrets(text string) bool {
	var config v1.ConnectorConfig
	if json.Unmarshal([]byte(text), &config) != nil {
		return true
	}
	for field, value := range reflect.ValueOf(config).Fields() {
		if field.Tag.Get("writeOnly") != "" && !value.IsZero() {
			return true
		}
	}
	return false
}

// checkPEM refuses the blocks that a connection would skip. Stored connectors keep running with them.
func (d *definition) checkPEM() error {
	for field, text := range map[string]string{"ca": d.CA, "cert": d.Cert} {
		if _, unused := pemfile.Certificates([]byte(text)); len(unused) > 0 {
			return fmt.Errorf("invalid %s: %s: %w", d.id, field, errors.Join(unused...))
		}
	}
	return nil
}
