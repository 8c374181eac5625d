package notify

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
)

func TestEveryTypeIsCompleteAndInTheAPI(t *testing.T) {
	for _, kind := range receiverTypes() {
		if len(kind.fields) == 0 || kind.parse == nil || kind.send == nil || kind.timeout == 0 {
			t.Errorf("the type %s lacks fields, parse, send or a timeout", kind.name)
		}
	}
	field, _ := reflect.TypeFor[alertapi.ReceiverSettings]().FieldByName("Type")
	accepted := slices.Sorted(strings.SplitSeq(field.Tag.Get("enum"), ","))
	if want := slices.Sorted(slices.Values(Types())); !slices.Equal(accepted, want) {
		t.Errorf("the API accepts the types %q, want %q", accepted, want)
	}
}
