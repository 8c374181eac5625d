package opcua

import (
	"context"
	"errors"
	"strings"

	"github.com/gopcua/opcua/ua"
)

var errUndecodable = errors.New("not stored: the value cannot be decoded, for example because it is an empty matrix")

// isUndecodable reports whether the library has discarded a whole response because of one value. The channel remains usable.
func isUndecodable(err error) bool {
	err = simplify(err)
	return errors.Is(err, statusError(ua.StatusBadEncodingLimitsExceeded)) || errors.Is(err, statusError(ua.StatusBadDecodingError)) ||
		err != nil && strings.Contains(err.Error(), "invalid type id")
}

func readValue(ctx context.Context, ch *channel, value *ua.ReadValueID) (*ua.DataValue, error) {
	res, err := call[*ua.ReadResponse](ctx, ch, &ua.ReadRequest{TimestampsToReturn: ua.TimestampsToReturnBoth, NodesToRead: []*ua.ReadValueID{value}})
	switch {
	case isUndecodable(err):
		return nil, errUndecodable
	case err != nil:
		return nil, err
	case len(res.Results) != 1:
		return nil, statusError(ua.StatusBadUnexpectedError)
	}
	return res.Results[0], nil
}

// readCarefully reads a value that may be too large.
func readCarefully(ctx context.Context, ch *channel, value *ua.ReadValueID) (*ua.DataValue, error) {
	if err := checkSize(ctx, ch, *value); err != nil && !isUndecodable(err) {
		return nil, err
	}
	return readValue(ctx, ch, value)
}

// affectsOneNode distinguishes the errors of readCarefully from a failed connection.
func affectsOneNode(err error) bool {
	return err == errOversize || err == errUndecodable || isRefusal(err)
}

// resolveOn returns the ID of a valid node, and the namespaces of the server.
func resolveOn(ctx context.Context, ch *channel, text string) (*ua.NodeID, []string, error) {
	namespaces, err := readNamespaces(ctx, ch)
	if err != nil {
		return nil, nil, err
	}
	n, _ := parseNode(text)
	id, err := n.resolve(namespaces)
	return id, namespaces, err
}
