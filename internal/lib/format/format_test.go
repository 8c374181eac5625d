package format

import (
	"errors"
	"strings"
	"testing"
)

func TestARefusalSaysWhichSideIsNewer(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{Check("the file", 5, 5, 7), ""},
		{Check("the file", 7, 5, 7), ""},
		{Check("the file", 8, 5, 7), "version 8, this program reads 5 to 7: a newer release wrote it"},
		{Check("the file", 1, 2, 2), "version 1, this program reads 2: an older release wrote it"},
		{CheckMessage("a frame", 2, 2), ""},
		{CheckMessage("a frame", 3, 2), "the sender runs the newer release, upgrade the receiver"},
		{CheckMessage("a frame", 1, 2), "the receiver runs the newer release, upgrade the sender"},
		{Unknown("kind %d", 9), "kind 9 is not known to this version: it comes from a newer release"},
	} {
		if (c.err == nil) != (c.want == "") || c.err != nil && (!strings.Contains(c.err.Error(), c.want) || !errors.Is(c.err, ErrVersion)) {
			t.Errorf("%v, want %q", c.err, c.want)
		}
	}
}
