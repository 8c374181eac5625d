package opcua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gopcua/opcua/ua"
)

var errOversize = fmt.Errorf("not stored: the value has more than %d elements or bytes", textBytesMax)

// isTooLarge reports whether a response exceeded a limit of the server or the library. One image or waveform can cause
// that, and the error does not name it.
func isTooLarge(err error) bool {
	code, _ := errors.AsType[statusError](err)
	return slices.Contains([]ua.StatusCode{ua.StatusBadEncodingLimitsExceeded, ua.StatusBadResponseTooLarge, ua.StatusBadTCPMessageTooLarge}, ua.StatusCode(code)) ||
		strings.Contains(err.Error(), "too many chunk") || strings.Contains(err.Error(), "message too large")
}

// checkSize reads a single element beyond the limit, which exists only in an oversized array or string.
func checkSize(ctx context.Context, ch *channel, value ua.ReadValueID) error {
	value.IndexRange = strconv.Itoa(textBytesMax)
	res, err := call[*ua.ReadResponse](ctx, ch, &ua.ReadRequest{NodesToRead: []*ua.ReadValueID{&value}})
	if err != nil || len(res.Results) == 0 || res.Results[0].Status&ua.StatusBad != 0 {
		return err
	}
	v := res.Results[0].Value
	if text, _ := v.Value().(string); v.ArrayLength() == 1 || len(text) == 1 || len(v.ByteString()) == 1 {
		return errOversize
	}
	return nil
}
