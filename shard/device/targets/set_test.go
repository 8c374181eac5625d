package targets

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestCheckNamesWhatIsWrong(t *testing.T) {
	many := make([]string, IDsMax+1)
	for i := range many {
		many[i] = fmt.Sprint("d", i)
	}
	for want, s := range map[string]targetspec.Set{
		"none specified":     {},
		"invalid device id":  {IDs: []string{"a/b"}},
		"invalid group name": {Groups: []string{"a,b"}},
		"character 9":        {Where: `state = "gone"`},
		"at most 100000":     {IDs: many},
		"at most 64":         {Groups: many[:GroupsMax+1]},
	} {
		if err := Check(&s); !errors.Is(err, device.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	s := targetspec.Set{IDs: []string{"b", "a", "b"}}
	if err := Check(&s); err != nil || !slices.Equal(s.IDs, []string{"a", "b"}) {
		t.Errorf("ids are %v: %v", s.IDs, err)
	}
}

func TestTargetsOfAWSAreRead(t *testing.T) {
	var s targetspec.Set
	for _, target := range []string{"arn:aws:iot:eu-west-1:123:thing/aa:bb:cc", "arn:aws-cn:iot:cn-north-1:1:thinggroup/lamps", "thing/a:b:c:d:e:f"} {
		if err := s.Add(target); err != nil {
			t.Error(err)
		}
	}
	if got := s.String(); got != "aa:bb:cc, a:b:c:d:e:f, group lamps" {
		t.Errorf("the set is %s", got)
	}
	for _, target := range []string{"", "lamp-1", "thing/", "arn:aws:iot:r:1:thingtype/x"} {
		if err := s.Add(target); !errors.Is(err, device.ErrInvalid) {
			t.Errorf("%q: %v", target, err)
		}
	}
}

func TestEachShardGetsItsOwnIDs(t *testing.T) {
	s, total := targetspec.Set{IDs: strings.Split("a b c d e f g h", " "), Groups: []string{"g"}}, 0
	for id, part := range s.Split(3) {
		if total += len(part.IDs); !reflect.DeepEqual(part, s.For(telemetry.ShardID(id), 3)) || len(part.Groups) != 1 {
			t.Errorf("shard %d gets %v", id, part)
		}
	}
	if total != len(s.IDs) {
		t.Errorf("%d ids of %d have a shard", total, len(s.IDs))
	}
}

func TestDamagedSetIsRefusedOrReadsBackAlike(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	good := targetspec.Set{IDs: []string{"a", "b"}, Groups: []string{"g"}, Where: `group = "x" and battery_days < 3 or state = "made"`}
	if got := targetspec.Read(wire.NewReader(good.Append(nil))); !reflect.DeepEqual(got, good) {
		t.Fatalf("read %+v", got)
	}
	for range 5000 {
		b := good.Append(nil)
		b[rnd.IntN(len(b))] = byte(rnd.Uint32())
		r := wire.NewReader(b[:len(b)-rnd.IntN(2)])
		if s := targetspec.Read(r); r.Err() == nil && Check(&s) == nil && !reflect.DeepEqual(targetspec.Read(wire.NewReader(s.Append(nil))), s) {
			t.Fatalf("%q does not read back", b)
		}
	}
}
