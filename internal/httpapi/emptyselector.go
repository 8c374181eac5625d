package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

type sentBodyKey struct{}

type requestContext = huma.Context

// teeingContext copies the body of a request while it is read.
type teeingContext struct {
	requestContext
	sent *bytes.Buffer
}

func (c teeingContext) BodyReader() io.Reader {
	return io.TeeReader(c.requestContext.BodyReader(), c.sent)
}

func (c teeingContext) Unwrap() huma.Context { return c.requestContext }

// keepSentBody is a middleware for checkEmptySelector.
func keepSentBody(ctx huma.Context, next func(huma.Context)) {
	sent := new(bytes.Buffer)
	next(teeingContext{huma.WithValue(ctx, sentBodyKey{}, sent), sent})
}

// checkEmptySelector refuses a rule with an empty selector whose actions would run for the present values of devices.
func (s *Server) checkEmptySelector(ctx context.Context, effects []v1.SettingEffect) error {
	if GroupScopeOf(ctx) != nil { // its scope refuses the rule, and the effects may name the devices of others
		return nil
	}
	var rule struct {
		Devices *string `json:"devices"`
	}
	sent, _ := ctx.Value(sentBodyKey{}).(*bytes.Buffer)
	if sent != nil && json.Unmarshal(sent.Bytes(), &rule) == nil && rule.Devices != nil && strings.TrimSpace(*rule.Devices) == "" {
		for _, e := range effects {
			if e.Type == v1.EffectCommands {
				return fmt.Errorf("devices is empty, so the rule would act on the whole fleet (%s): omit the field to confirm that: %w", e.Message, v1.ErrConflict)
			}
		}
	}
	return nil
}
