//! An actix-web service on the single-threaded runtime of `#[actix_web::main]`.
#![expect(clippy::print_stdout, reason = "the test reads the address")]

use std::net::TcpListener;
use std::process::ExitCode;

use actix_web::{App, HttpServer, rt::System, web};
use health_core::Health;
use health_http::{HealthService, actix::HealthMiddleware};
use health_shutdown::Shutdown;

fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    System::new().block_on(async {
        let health = Health::new();
        let shutdown = Shutdown::new(&health)?;
        let endpoints = HealthMiddleware::new(HealthService::builder(&health).details());
        let server = HttpServer::new(move || {
            App::new()
                .route("/", web::to(|| async { "hello\n" }))
                .wrap(endpoints.clone())
        });
        let listener = TcpListener::bind("127.0.0.1:0")?;
        println!("listening on http://{}", listener.local_addr()?);
        let report = shutdown.serve_actix(server.listen(listener)?).await;
        Ok(report.exit_process())
    })
}
