package onnx

import "math"

// compileSVMKernel returns a function that computes the kernel of each row with each support vector.
func compileSVMKernel(n *node, vectors *tensor) func(*evaluation, *tensor) *tensor {
	parameters := n.listOrZeros("kernel_params", 3)
	gamma, coef0, degree := parameters[0], parameters[1], parameters[2]
	var f func(product float64) float64
	switch name := n.text("kernel_type", "LINEAR"); name {
	case "LINEAR":
		f = single
	case "POLY":
		f = func(p float64) float64 { return power(single(float64(gamma*p)+coef0), degree) }
	case "SIGMOID":
		f = func(p float64) float64 { return math.Tanh(single(float64(gamma*p) + coef0)) }
	case "RBF":
		return func(e *evaluation, x *tensor) *tensor { return e.radial(e.features(x), vectors, gamma) }
	default:
		fail("unsupported kernel_type %.80q", name)
	}
	return func(e *evaluation, x *tensor) *tensor {
		return e.apply(typeFloat, e.product(e.features(x), vectors, true), f)
	}
}

func power(x, degree float64) float64 {
	if degree == 3 {
		return single(x*x) * x
	}
	return math.Pow(x, degree)
}

func (e *evaluation) radial(x, vectors *tensor, gamma float64) *tensor {
	count, columns := vectors.matrix()
	if x.shape[1] != columns {
		fail("the input has %d columns, expected %d", x.shape[1], columns)
	}
	y := e.tensor(typeFloat, x.shape[0], count)
	eachRow(x, func(i int, row []float64) {
		e.spend(count, columns)
		for j := range count {
			var distance float32
			for k, v := range vectors.data[j*columns : (j+1)*columns] {
				d := float32(row[k] - v)
				distance += float32(d * d)
			}
			y.data[i*count+j] = single(math.Exp(single(-gamma * float64(distance))))
		}
	})
	return y
}

func compileSVMRegressor(n *node) kernel {
	if n.text("post_transform", "NONE") != "NONE" {
		fail("post_transform is not supported")
	}
	coefficients, rho, oneClass := n.rowsOf("coefficients", 1), n.required("rho").data[0], n.integer("one_class", 0) != 0
	similarities := (*evaluation).features
	if count := n.integer("n_supports", 0); count > 0 {
		similarities = compileSVMKernel(n, n.rowsOf("support_vectors", count))
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		return one(e.apply(typeFloat, e.product(similarities(e, in[0]), coefficients, true), func(v float64) float64 {
			if oneClass {
				return 2*truth(v+rho > 0) - 1
			}
			return v + rho
		}))
	}
}

// A pairwiseSVM has a decision function for each pair of classes, in the layout of libsvm.
type pairwiseSVM struct {
	classes      int
	starts       []int     // class i owns the support vectors starts[i] to starts[i+1]
	coefficients []float64 // classes-1 rows with a value per support vector
	rho          []float64
	probA, probB []float64
}

// couplingRounds is libsvm's limit on the iterations that turn pairwise probabilities into probabilities of classes.
const couplingRounds = 100

func compileSVMClassifier(n *node) kernel {
	classes := requireClasses(n)
	s := &pairwiseSVM{classes: len(classes.data), starts: []int{0}}
	for i, count := range n.listOf("vectors_per_class", s.classes) {
		s.starts = append(s.starts, s.starts[i]+max(0, integer(count)))
	}
	vectors, pairs := s.starts[s.classes], s.classes*(s.classes-1)/2
	if pairs == 0 {
		fail("expected at least two classes")
	}
	similarities, transform := compileSVMKernel(n, n.rowsOf("support_vectors", vectors)), compileTransform(n)
	s.coefficients, s.rho = n.listOf("coefficients", (s.classes-1)*vectors), n.listOf("rho", pairs)
	if n.list("prob_a") != nil {
		s.probA, s.probB = n.listOf("prob_a", pairs), n.listOf("prob_b", pairs)
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		k := similarities(e, in[0])
		scores := e.tensor(typeFloat, k.shape[0], pairs)
		eachRow(k, func(i int, row []float64) {
			e.spend(s.classes, vectors)
			s.decide(row, scores.data[i*pairs:])
		})
		labels := e.labels(classes, scores, s.vote)
		if s.probA != nil {
			probabilities := e.tensor(typeFloat, k.shape[0], s.classes)
			eachRow(probabilities, func(i int, p []float64) {
				e.spend(couplingRounds, s.classes, s.classes)
				s.couple(scores.data[i*pairs:], p)
			})
			scores = probabilities
		} else if pairs == 1 {
			scores = e.concat([]*tensor{e.apply(typeFloat, scores, func(x float64) float64 { return -x }), scores}, 1)
		}
		return []*tensor{labels, transform(scores)}
	}
}

// eachPair calls f for the classes i < j.
func (s *pairwiseSVM) eachPair(f func(pair, i, j int)) {
	pair := 0
	for i := range s.classes {
		for j := i + 1; j < s.classes; j++ {
			f(pair, i, j)
			pair++
		}
	}
}

func (s *pairwiseSVM) decide(similarities, scores []float64) {
	part := func(class, row int) (total float64) {
		for v := s.starts[class]; v < s.starts[class+1]; v++ {
			total += single(s.coefficients[row*len(similarities)+v] * similarities[v])
		}
		return total
	}
	s.eachPair(func(pair, i, j int) { scores[pair] = single(part(i, j-1) + part(j, i) + s.rho[pair]) })
}

func (s *pairwiseSVM) vote(scores []float64) int {
	votes := make([]float64, s.classes)
	s.eachPair(func(pair, i, j int) {
		if scores[pair] > 0 {
			votes[i]++
		} else {
			votes[j]++
		}
	})
	return argMax(votes)
}

// couple sets p to the probabilities of the classes, by the second method of Wu, Lin and Weng (2004).
func (s *pairwiseSVM) couple(scores, p []float64) {
	k := s.classes
	q, qp := make([]float64, k*k), make([]float64, k)
	s.eachPair(func(pair, i, j int) {
		r := min(max(sigmoid(-(scores[pair]*s.probA[pair]+s.probB[pair])), 1e-7), 1-1e-7)
		q[i*k+i] += square(1 - r)
		q[j*k+j] += square(r)
		q[i*k+j], q[j*k+i] = -r*(1-r), -r*(1-r)
	})
	for i := range p {
		p[i] = 1 / float64(k)
	}
	for range couplingRounds {
		for i := range qp {
			qp[i] = dot(typeDouble, p, q[i*k:], 1)
		}
		pqp, worst := dot(typeDouble, p, qp, 1), 0.0
		for _, v := range qp {
			worst = max(worst, math.Abs(v-pqp))
		}
		if worst < 0.005/float64(k) {
			return
		}
		for i := range p {
			step := (pqp - qp[i]) / q[i*k+i]
			p[i] += step
			pqp = (pqp + step*(step*q[i*k+i]+2*qp[i])) / square(1+step)
			for j := range p {
				qp[j] = (qp[j] + step*q[i*k+j]) / (1 + step)
				p[j] /= 1 + step
			}
		}
	}
}
