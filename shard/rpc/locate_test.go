package rpc

import (
	"reflect"
	"testing"
)

func FuzzLocate(f *testing.F) {
	f.Add(EncodeLocate([]string{"cmnd/lamp/#", "#"})[1:])
	f.Add((&Location{Shard: 3, Term: 7, Voters: []string{"a", "b"}, Filters: []int{1}}).Append([]byte{1}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if filters, _ := DecodeLocate(body); len(filters) > len(body) {
			t.Errorf("%d bytes gave %d filters", len(body), len(filters))
		}
		list, err := DecodeLocations(body)
		if err != nil || len(list) == 0 {
			return
		}
		if again, err := DecodeLocations(list[0].Append([]byte{1})); err != nil || !reflect.DeepEqual(again, list[:1]) {
			t.Errorf("%+v came back as %+v, %v", list[0], again, err)
		}
	})
}
