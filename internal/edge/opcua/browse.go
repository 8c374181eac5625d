package opcua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	browseNodesMax    = 50_000
	referencesPerPage = 500
)

var errManyNodes = fmt.Errorf("more than %d nodes: select a folder with --node", browseNodesMax)

type browser struct {
	ch         *channel
	namespaces []string
	warn       func(string)
	seen       map[string]bool
	names      fieldbus.Names
	sensors    []Sensor
}

// Browse lists the variables below a node that the agent can store, and reports the others to warn.
func Browse(ctx context.Context, cfg Config, dir, root, device string, warn func(string)) (devices []Device, err error) {
	cfg.Devices = []Device{{Device: device, Sensors: []Sensor{{Name: "root", Node: root}}}}
	c := &Client{}
	if err := c.configure(cfg, dir); err != nil {
		return nil, err
	}
	b := browser{warn: warn, seen: map[string]bool{}, names: fieldbus.Names{}}
	if b.ch, err = c.connect(ctx); err != nil {
		return nil, err
	}
	defer b.ch.close()
	defer closeSession(ctx, b.ch)
	if err := c.session.activate(ctx, b.ch, c.cfg); err != nil {
		return nil, fmt.Errorf("log in: %w", err)
	}
	var start *ua.NodeID
	if start, b.namespaces, err = resolveOn(ctx, b.ch, root); err != nil {
		return nil, err
	}
	if err := b.visit(ctx, start, "", false); err != nil {
		return nil, err
	}
	if len(b.sensors) == 0 {
		return nil, errors.New("no readable variables below " + root)
	}
	for part := range slices.Chunk(b.sensors, telemetry.SensorsMax) {
		devices = append(devices, Device{Device: fieldbus.PartID(device, len(devices)), Sensors: part})
	}
	return devices, nil
}

func (b *browser) visit(ctx context.Context, node *ua.NodeID, path string, variable bool) error {
	if b.seen[node.String()] = true; len(b.seen) > browseNodesMax {
		return errManyNodes
	}
	children, err := b.children(ctx, node)
	if err == nil && variable {
		if err = b.addVariable(ctx, node, path, children); err == nil {
			return nil // its children are properties or array elements
		}
	}
	if affectsOneNode(err) || errors.As(err, &unsupportedError{}) {
		b.warn(fmt.Sprintf("skipped %q (%q): %v", path, node, err))
	} else if err != nil {
		return fmt.Errorf("browse %q: %w", path, err)
	}
	for _, r := range children {
		child := r.NodeID.NodeID
		standard := child.Namespace() == 0 && child.Type() <= ua.NodeIDTypeNumeric // the server's diagnostics
		if standard || b.seen[child.String()] || r.NodeID.ServerIndex != 0 || variable && r.ReferenceTypeID.IntID() == id.HasProperty {
			continue
		}
		if err := b.visit(ctx, child, path+"/"+r.BrowseName.Name, r.NodeClass == ua.NodeClassVariable); err != nil {
			return err
		}
	}
	return nil
}

func (b *browser) children(ctx context.Context, node *ua.NodeID) (all []*ua.ReferenceDescription, _ error) {
	first, err := call[*ua.BrowseResponse](ctx, b.ch, &ua.BrowseRequest{
		View: &ua.ViewDescription{ViewID: ua.NewTwoByteNodeID(0)}, RequestedMaxReferencesPerNode: referencesPerPage,
		NodesToBrowse: []*ua.BrowseDescription{{
			NodeID: node, ReferenceTypeID: ua.NewNumericNodeID(0, id.HierarchicalReferences), IncludeSubtypes: true,
			NodeClassMask: uint32(ua.NodeClassObject | ua.NodeClassVariable), ResultMask: uint32(ua.BrowseResultMaskAll),
		}},
	})
	if err != nil {
		return nil, err
	}
	for results, pages := first.Results, 0; len(results) == 1; pages++ {
		page := results[0]
		switch all = append(all, page.References...); {
		case page.StatusCode&ua.StatusBad != 0:
			return all, statusError(page.StatusCode)
		case len(page.ContinuationPoint) == 0:
			return all, nil
		case max(len(all), pages) > browseNodesMax:
			return nil, errManyNodes
		}
		next, err := call[*ua.BrowseNextResponse](ctx, b.ch, &ua.BrowseNextRequest{ContinuationPoints: [][]byte{page.ContinuationPoint}})
		if err != nil {
			return all, err
		}
		results = next.Results
	}
	return all, statusError(ua.StatusBadUnexpectedError)
}

type unsupportedError struct{ error }

// addVariable accepts a variable that has no value at present, since its machine may be off.
func (b *browser) addVariable(ctx context.Context, node *ua.NodeID, path string, children []*ua.ReferenceDescription) error {
	v, err := readCarefully(ctx, b.ch, valueOf(node))
	if err != nil {
		return err
	}
	if v.Status == ua.StatusBadNotReadable || v.Status == ua.StatusBadUserAccessDenied {
		return statusError(v.Status)
	}
	if _, err := convert(v.Value); err != nil && err != errNull {
		return unsupportedError{err}
	}
	s := Sensor{Name: b.names.Add(path), Node: node.String()}
	if index := int(node.Namespace()); index > 0 && index < len(b.namespaces) && b.namespaces[index] != "" {
		_, identifier, _ := strings.Cut(s.Node, ";")
		s.Node = "nsu=" + strings.ReplaceAll(b.namespaces[index], ";", "%3B") + ";" + identifier
	}
	for _, r := range children {
		if r.BrowseName.Name == "EngineeringUnits" {
			s.Unit = b.unit(ctx, r.NodeID.NodeID)
		}
	}
	b.sensors = append(b.sensors, s)
	return nil
}

// unit returns "" unless the property has a valid unit.
func (b *browser) unit(ctx context.Context, property *ua.NodeID) string {
	v, err := readValue(ctx, b.ch, valueOf(property))
	if err != nil || v.Value.ExtensionObject() == nil {
		return ""
	}
	info, ok := v.Value.ExtensionObject().Value.(*ua.EUInformation)
	if !ok {
		return ""
	}
	var errs edge.FieldErrors
	if fieldbus.CheckUnit(&errs, "", info.DisplayName.Text); len(errs) > 0 {
		return ""
	}
	return info.DisplayName.Text
}
