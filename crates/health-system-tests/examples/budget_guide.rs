//! The program of the guide to readiness budgets, unchanged.

include!(concat!(env!("OUT_DIR"), "/budget_guide.rs"));
