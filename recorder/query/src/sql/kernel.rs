//! Scalar functions that consist of a rule for their types and a computation on arrays.
//!
//! Such a function is declared as a `static` [`Kernel`], which saves it an implementation of
//! DataFusion's `ScalarUDFImpl`. The address of that static is the function's identity.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, plan_datafusion_err};
use datafusion::functions::utils::make_scalar_function;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

/// The types to which the arguments of a call are cast, and that of its result.
pub(super) struct CallTypes {
    arguments: Vec<DataType>,
    result: DataType,
}

impl CallTypes {
    pub fn new(arguments: impl Into<Vec<DataType>>, result: DataType) -> Self {
        Self { arguments: arguments.into(), result }
    }
}

/// Gets the types of a call's arguments. Returns `None` if the function does not take them.
type TypeRule = fn(&[DataType]) -> Option<CallTypes>;

/// Gets arrays of one length and of the types that the [`TypeRule`] asked for, and the type of the
/// result.
type Computation = fn(&[ArrayRef], &DataType) -> Result<ArrayRef>;

/// Finds the range of arguments for which a call has a given result, so that a comparison can reach
/// the scan.
type Preimage = fn(&[Expr], &ScalarValue, &SimplifyContext) -> Result<PreimageResult>;

/// The definition of a function. Other recorders find it by its name, so it must be registered even
/// if only rewrites call it.
#[derive(Debug)]
pub(super) struct Kernel {
    name: &'static str,
    /// What the function takes, for the error about other arguments.
    takes: &'static str,
    types: TypeRule,
    compute: Computation,
    operator: Option<&'static str>,
    preimage: Option<Preimage>,
}

impl Kernel {
    pub const fn new(
        name: &'static str,
        takes: &'static str,
        types: TypeRule,
        compute: Computation,
    ) -> Self {
        Self { name, takes, types, compute, operator: None, preimage: None }
    }

    /// Names the column of a call by the binary operator that was typed.
    pub const fn written_as(self, operator: &'static str) -> Self {
        Self { operator: Some(operator), ..self }
    }

    pub const fn with_preimage(self, preimage: Preimage) -> Self {
        Self { preimage: Some(preimage), ..self }
    }

    pub fn function(&'static self) -> ScalarUDF {
        let signature = Signature::user_defined(Volatility::Immutable);
        KernelFunction { kernel: self, signature }.into()
    }

    pub fn call(&'static self, arguments: impl Into<Vec<Expr>>) -> Expr {
        self.function().call(arguments.into())
    }

    /// The arguments of an expression, if it calls this function.
    pub fn arguments_of<'e>(&'static self, expr: &'e Expr) -> Option<&'e [Expr]> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let function = call.func.inner().downcast_ref::<KernelFunction>()?;
        std::ptr::eq(function.kernel, self).then_some(&call.args)
    }

    /// The arguments of an expression in a physical plan, if it calls this function.
    pub fn physical_arguments_of<'e>(
        &'static self,
        expr: &'e Arc<dyn PhysicalExpr>,
    ) -> Option<&'e [Arc<dyn PhysicalExpr>]> {
        let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
        (*call.fun() == self.function()).then(|| call.args())
    }

    pub fn accepts(&self, types: &[DataType]) -> bool {
        (self.types)(types).is_some()
    }

    fn call_types(&self, types: &[DataType]) -> Result<CallTypes> {
        (self.types)(types)
            .ok_or_else(|| plan_datafusion_err!("{} takes {}", self.name, self.takes))
    }
}

/// Adapts a [`Kernel`] to DataFusion.
#[derive(Debug)]
struct KernelFunction {
    kernel: &'static Kernel,
    signature: Signature,
}

impl PartialEq for KernelFunction {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.kernel, other.kernel)
    }
}

impl Eq for KernelFunction {}

impl Hash for KernelFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.kernel.name.hash(state);
    }
}

impl ScalarUDFImpl for KernelFunction {
    fn name(&self) -> &str {
        self.kernel.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let names: Vec<String> = args.iter().map(|arg| arg.schema_name().to_string()).collect();
        Ok(match self.kernel.operator {
            Some(operator) => names.join(&format!(" {operator} ")),
            None => format!("{}({})", self.kernel.name, names.join(",")),
        })
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        Ok(self.kernel.call_types(types)?.arguments)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(self.kernel.call_types(types)?.result)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let compute = |arrays: &[ArrayRef]| (self.kernel.compute)(arrays, call.return_type());
        make_scalar_function(compute, Vec::new())(&call.args)
    }

    fn preimage(
        &self,
        args: &[Expr],
        result: &Expr,
        context: &SimplifyContext,
    ) -> Result<PreimageResult> {
        match (self.kernel.preimage, result.as_literal()) {
            (Some(preimage), Some(result)) => preimage(args, result, context),
            _ => Ok(PreimageResult::None),
        }
    }
}
