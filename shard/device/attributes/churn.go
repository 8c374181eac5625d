package attributes

// churn measures how often messages change an attribute. It rises while more than a third of them do.
type churn uint8

const (
	churnStep     = 2
	churnVolatile = 5  // reached by three changes in a row
	churnMax      = 16 // twelve repeats in a row end the volatility

	// versionChurn is the version of the snapshot part that includes it.
	versionChurn = 2
)

func (c churn) changed() churn { return min(c+churnStep, churnMax) }

func (c churn) repeated() churn { return c - min(c, 1) }

// EachWithVolatility calls visit for the attributes of a device, sorted by key. An attribute is volatile while it changes with
// most messages, like a request ID.
func (s *State) EachWithVolatility(dev uint32, visit func(key, value string, volatile bool)) {
	for _, a := range s.lists.Peek(dev).of {
		visit(s.devices.Name(a.key), a.value, a.churn >= churnVolatile)
	}
}
