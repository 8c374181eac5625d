package onnx

import "math"

const domainML = "ai.onnx.ml"

// Opsets before 7 broadcast differently.
const opsetMin = 7

// A kernel computes the outputs of a node. An omitted optional input is nil. A kernel accounts for its work and memory in
// the evaluation, and reports errors with fail.
type kernel func(e *evaluation, in []*tensor) []*tensor

type operator struct {
	required int // the number of inputs that cannot be omitted; variadic if all are used
	compile  func(n *node) kernel
}

const variadic = -1

func one(t *tensor) []*tensor { return []*tensor{t} }

var operators = map[string]map[string]operator{
	"": {
		"Abs":        unary(math.Abs),
		"Ceil":       unary(math.Ceil),
		"Cos":        unary(math.Cos),
		"Erf":        unary(math.Erf),
		"Exp":        unary(math.Exp),
		"Floor":      unary(math.Floor),
		"Log":        unary(math.Log),
		"Neg":        unary(func(x float64) float64 { return -x }),
		"Not":        unary(func(x float64) float64 { return truth(x == 0) }),
		"Reciprocal": unary(func(x float64) float64 { return 1 / x }),
		"Relu":       unary(func(x float64) float64 { return max(x, 0) }),
		"Round":      unary(math.RoundToEven),
		"Sigmoid":    unary(sigmoid),
		"Sign":       unary(sign),
		"Sin":        unary(math.Sin),
		"Sqrt":       unary(math.Sqrt),
		"Tanh":       unary(math.Tanh),

		"Add": arithmetic(2, add),
		"Div": arithmetic(2, func(x, y float64) float64 { return x / y }),
		"Max": arithmetic(variadic, math.Max),
		"Min": arithmetic(variadic, math.Min),
		"Mul": arithmetic(2, multiply),
		"Pow": arithmetic(2, math.Pow),
		"Sub": arithmetic(2, func(x, y float64) float64 { return x - y }),
		"Sum": arithmetic(variadic, add),

		"And":            comparison(func(x, y float64) bool { return x != 0 && y != 0 }),
		"Equal":          comparison(func(x, y float64) bool { return x == y }),
		"Greater":        comparison(func(x, y float64) bool { return x > y }),
		"GreaterOrEqual": comparison(func(x, y float64) bool { return x >= y }),
		"Less":           comparison(func(x, y float64) bool { return x < y }),
		"LessOrEqual":    comparison(func(x, y float64) bool { return x <= y }),
		"Or":             comparison(func(x, y float64) bool { return x != 0 || y != 0 }),

		"Cast":  {1, compileCast},
		"Clip":  {1, compileClip},
		"IsNaN": {1, plain(isNaN)},
		"Mean":  {variadic, plain(mean)},
		"Where": {3, plain(where)},

		"ArgMax":          argExtreme(1),
		"ArgMin":          argExtreme(-1),
		"ReduceL1":        reduction(normL1),
		"ReduceL2":        reduction(normL2),
		"ReduceLogSumExp": reduction(logSumExp),
		"ReduceMax":       reduction(maximum),
		"ReduceMean":      typedReduction(roundedMean),
		"ReduceMin":       reduction(func(v []float64) float64 { return fold(v, math.Inf(1), math.Min) }),
		"ReduceProd":      reduction(func(v []float64) float64 { return fold(v, 1, multiply) }),
		"ReduceSum":       reduction(sum),
		"ReduceSumSquare": typedReduction(sumOfSquares),
		"LpNormalization": {1, compileLpNormalization},
		"Softmax":         {1, compileSoftmax},

		"CumSum":         {2, compileCumSum},
		"GatherElements": {2, compileGatherElements},
		"TopK":           {2, compileTopK},

		"BatchNormalization": {5, compileBatchNormalization},
		"Elu":                {1, compileElu},
		"Gelu":               {1, compileGelu},
		"LayerNormalization": {2, compileLayerNormalization},
		"LeakyRelu":          {1, compileLeakyRelu},
		"Softplus":           unary(softplus),

		"Gemm":   {2, compileGemm},
		"MatMul": {2, plain(matMul)},

		"Concat":            {variadic, compileConcat},
		"Constant":          {0, compileConstant},
		"ConstantOfShape":   {1, compileConstantOfShape},
		"Flatten":           {1, compileFlatten},
		"Gather":            {2, compileGather},
		"Identity":          {1, plain(func(_ *evaluation, in []*tensor) []*tensor { return one(in[0]) })},
		"Reshape":           {2, compileReshape},
		"SequenceConstruct": {variadic, plain(constructSequence)},
		"Shape":             {1, compileShape},
		"Slice":             {1, compileSlice},
		"Squeeze":           {1, compileSqueeze},
		"Transpose":         {1, compileTranspose},
		"Unsqueeze":         {1, compileUnsqueeze},
	},
	domainML: {
		"ArrayFeatureExtractor":  {2, plain(extractFeatures)},
		"Binarizer":              {1, compileBinarizer},
		"FeatureVectorizer":      {variadic, compileFeatureVectorizer},
		"Imputer":                {1, compileImputer},
		"LabelEncoder":           {1, compileLabelEncoder},
		"LinearClassifier":       {1, compileLinearClassifier},
		"LinearRegressor":        {1, compileLinearRegressor},
		"Normalizer":             {1, compileNormalizer},
		"OneHotEncoder":          {1, compileOneHotEncoder},
		"SVMClassifier":          {1, compileSVMClassifier},
		"SVMRegressor":           {1, compileSVMRegressor},
		"Scaler":                 {1, compileScaler},
		"TreeEnsembleClassifier": {1, compileTreeClassifier},
		"TreeEnsembleRegressor":  {1, compileTreeRegressor},
		"ZipMap":                 {1, compileZipMap},
	},
}

// plain is the compiler of an operator without attributes.
func plain(k kernel) func(*node) kernel { return func(*node) kernel { return k } }
