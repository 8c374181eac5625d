package rpc

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Limit returns a request that reads only the periods of some groups. A request that reads no data of devices stays as it is.
func Limit(request []byte, groups []string) []byte {
	if groups == nil || !slices.Contains([]byte{Query, Peek, QueryAll, Readings, Buckets, Series, Samples, OpenStream}, request[0]) {
		return request
	}
	b := wire.AppendUint([]byte{Limited}, uint64(len(groups)))
	for _, group := range groups {
		b = wire.AppendString(b, group)
	}
	return append(b, request...)
}

// ReadLimit reverses Limit. The request is empty if it cannot be decoded.
func ReadLimit(limited []byte) (request []byte, groups []string) {
	if len(limited) == 0 || limited[0] != Limited {
		return limited, nil
	}
	in := wire.NewReader(limited[1:])
	groups = make([]string, in.Count(1))
	for i := range groups {
		groups[i] = in.String()
	}
	if in.Err() != nil {
		return nil, nil
	}
	return in.Rest(), groups
}
