package modbus

import (
	"cmp"
	"errors"
	"math/big"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/internal/edge"
)

// exponentMax is SunSpec's limit for a scale factor.
const exponentMax = 10

var errFactor = errors.New("its scale factor is unreadable, or not from -10 to 10")

// addFactor gives a point the register with its power of ten. That is a point without a name.
func (u *unit) addFactor(errs *edge.FieldErrors, path string, p *point, s Sensor, byteOrder string) {
	location := Sensor{Table: s.Table, Address: s.ScaleFactor, Type: "int16", ByteOrder: byteOrder}
	if s.Register != "" {
		location.Register, location.Address = s.ScaleFactor, ""
	}
	var invalid edge.FieldErrors
	f := location.compile(&invalid, "")
	if len(invalid) > 0 {
		errs.Addf(path+".scale_factor", "is %q, but must be a register in the same notation as the sensor's", s.ScaleFactor)
		return
	}
	if i := slices.IndexFunc(u.points, func(o *point) bool { return o.name == "" && o.table == f.table && o.address == f.address }); i >= 0 {
		f = u.points[i]
	} else {
		f.subject = "scale factor " + u.device + "/" + string(s.ScaleFactor)
		u.points = append(u.points, f)
	}
	// Some inverters change the factor with the value, so one request should cover both.
	if p.factor = f; f.table == p.table && max(f.address+1, p.address+p.size)-min(f.address, p.address) <= u.registersMax {
		p.reach, f.reach = f.address, max(f.reach, p.address)
	}
}

// currentScale is nil for a point without a conversion.
func (p *point) currentScale() (*big.Rat, error) {
	if p.factor == nil {
		return p.scale, nil
	}
	if p.factor.raw == nil {
		return nil, errFactor
	}
	v, _ := p.factor.decode(p.factor.raw) // any int16 is valid
	if exponent, _ := strconv.Atoi(v.Data); max(exponent, -exponent) > exponentMax {
		return nil, errFactor
	}
	power, _ := new(big.Rat).SetString("1e" + v.Data)
	return power.Mul(power, p.scale), nil
}

// reaches reports whether a value or scale factor of the request has its counterpart at or after a point.
func (r request) reaches(p *point) bool {
	return p.table == r[0].table && slices.ContainsFunc(r, func(o *point) bool { return o.reach > o.address && o.reach >= p.address })
}

// cut returns the length of the first request for some points, of which n fit. It avoids separating a value from its factor.
func cut(points request, n int) int {
	k := n
	for k > 0 && k < len(points) && points[:k].reaches(points[k]) {
		k--
	}
	return cmp.Or(k, n)
}
